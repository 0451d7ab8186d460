package fencedb;

import fencedb.FenceException.Contended;
import fencedb.FenceException.Refused;
import fencedb.FenceException.Unavailable;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.security.GeneralSecurityException;
import java.sql.SQLException;
import java.sql.SQLTransientException;
import java.util.Objects;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** The table of errors in docs/reference/errors.md. */
final class Errors {
  private static final Pattern REFUSAL = Pattern.compile("ZF00[1-479]|ZF020");
  // 08P01 also answers a statement that has the wrong number of parameters.
  private static final Pattern BROKEN = Pattern.compile("08(?!P01)...|57P0[1-5]|25P0[34]");
  private static final Pattern TRANSIENT = Pattern.compile("25006|53300|40001|40P01|55P03|57014");
  // PgBouncer has one code for all its errors.
  private static final Pattern REFUSED_BY_POOLER =
      Pattern.compile(
          "authentication failed|no such (user|database)|does not exist|not allowed"
              + "|login rejected|SSL required|unsupported startup parameter");

  private Errors() {}

  /** The error and its causes. The limit ends a circle. */
  static Stream<Throwable> causes(Throwable error) {
    return Stream.iterate(error, Objects::nonNull, Throwable::getCause).limit(32);
  }

  /** The first SQLSTATE among the causes, because ORMs wrap the driver's error. */
  static @Nullable String state(Throwable error) {
    return causes(error)
        .map(cause -> cause instanceof SQLException sql ? sql.getSQLState() : null)
        .filter(Objects::nonNull)
        .findFirst()
        .orElse(null);
  }

  static boolean isRefusal(@Nullable String state) {
    return is(REFUSAL, state);
  }

  /** The severity may be translated, but pgjdbc also appends the end of the connection. */
  static boolean isBroken(Throwable error) {
    return is(BROKEN, state(error))
        || field(error, "Severity").matches("FATAL|PANIC")
        || causes(error)
            .anyMatch(
                cause ->
                    cause instanceof SQLException sql
                        && sql.getNextException() != null
                        && is(BROKEN, sql.getNextException().getSQLState()));
  }

  static boolean isTransient(Throwable error) {
    return isBroken(error)
        || is(TRANSIENT, state(error))
        || causes(error)
            .anyMatch(e -> e instanceof Unavailable || e instanceof SQLTransientException);
  }

  /** Whether a failure to connect is final. pgjdbc has class 08 for mistakes in the setup too. */
  static boolean isRefusedLogin(Throwable error) {
    String state = Objects.toString(state(error), "");
    if (!field(error, "Severity").isEmpty()) {
      return switch (state) {
        case "08P01" -> REFUSED_BY_POOLER.matcher(describe(error)).find();
        // Neon's proxy has one code for its outages and for a wrong password.
        case "XX000" -> describe(error).contains("authentication failed");
        default -> !is(BROKEN, state) && !is(TRANSIENT, state);
      };
    }
    if (state.equals("08006")
        && causes(error)
            .anyMatch(
                e -> e instanceof GeneralSecurityException || e instanceof FileNotFoundException)) {
      return true; // A certificate is missing or invalid.
    }
    return switch (state) {
      case "08001" -> describe(error).matches("08001 (No suitable driver|Invalid ).*");
      case "08P01" -> false;
      case "", "08004", "08006" ->
          causes(error)
              .noneMatch(e -> e instanceof IOException || e instanceof SQLTransientException);
      default -> !isTransient(error);
    };
  }

  /** Whether the error's detail names no other key than this one. */
  static boolean concerns(Throwable error, Name name) {
    String detail = field(error, "Detail");
    String key = Text.member(detail, "key");
    return key == null
        || (key.equals(name.key()) && name.namespace().equals(Text.member(detail, "namespace")));
  }

  /** Turns the error of one of Fence's own calls into the class of its kind. */
  static FenceException translate(Throwable error) {
    String state = state(error);
    String message = describe(error);
    if (isTransient(error)) {
      return new Unavailable(message, state, error);
    }
    if (isRefusal(state)) {
      return new Refused(message, state, error);
    }
    return switch (Objects.toString(state, "")) {
      case "ZF016", "ZF017" -> new Contended(message, state, error);
      case "42501" ->
          new FenceException(message + "; the role may need fence_grant_writer", state, error);
      default -> new FenceException(message, state, error);
    };
  }

  static FenceException notInstalled(Throwable error) {
    return new FenceException(
        "Fence is not installed in this database; check the database's name; to add Fence, run"
            + " CREATE EXTENSION fence or `fence install` as a superuser; on a managed server, run"
            + " `fence install --edition sql` or Fence.install: "
            + describe(error),
        state(error),
        error);
  }

  static FenceException tooOld(Throwable error) {
    return new FenceException(
        "Fence in this database is older than 0.4.0; install the current release, and then run"
            + " `fence install`",
        state(error),
        error);
  }

  static FenceException denied(Throwable error, String role, String namespace) {
    return new FenceException(
        "%s; as an administrator, run SELECT fence.fence_grant_writer(%s, %s)"
            .formatted(describe(error), Text.literal(role), Text.literal(namespace)),
        "42501",
        error);
  }

  /** Several calls can fail for one reason, and each needs an error with its own stack. */
  static FenceException copy(FenceException error) {
    String message = describe(error);
    if (error instanceof Contended contended) {
      return contended.isFailoverWait()
          ? new Contended(message, true)
          : new Contended(message, error.code(), error.getCause());
    }
    if (error instanceof Refused) {
      return new Refused(message, error.code(), error.getCause());
    }
    return error instanceof Unavailable
        ? new Unavailable(message, error.code(), error.getCause())
        : new FenceException(message, error.code(), error.getCause());
  }

  /** One line with the code, the message and the hint. */
  static String describe(Throwable error) {
    Throwable own = causes(error).filter(FenceException.class::isInstance).findFirst().orElse(null);
    if (own != null) {
      return Text.escaped(String.valueOf(own.getMessage()));
    }
    String state = state(error);
    String message = field(error, "Message");
    String hint = field(error, "Hint");
    if (message.isEmpty()) {
      message =
          (state == null ? error.toString() : error.getMessage())
              + (error.getCause() == null ? "" : " (" + error.getCause() + ")");
    }
    return Text.escaped(
        (state == null ? "" : state + " ") + message + (hint.isEmpty() ? "" : "; " + hint));
  }

  private static String field(Throwable error, String name) {
    return causes(error)
        .map(cause -> PgjdbcAdapter.field(cause, name))
        .filter(text -> !text.isEmpty())
        .findFirst()
        .orElse("");
  }

  private static boolean is(Pattern kind, @Nullable String state) {
    return state != null && kind.matcher(state).matches();
  }
}

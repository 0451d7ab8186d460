package fencedb;

import java.sql.SQLException;
import java.sql.SQLWarning;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** Reads and makes the exceptions of calls on the application's connections. */
final class SqlErrors {
  /** The SQLSTATE of a COMMIT that got no answer. */
  static final String UNKNOWN_OUTCOME = "08007";

  private SqlErrors() {}

  /** Wraps an error, because frameworks clean up only after the exception that JDBC declares. */
  static SQLException asSql(FenceException error) {
    return new SQLException(error.getMessage(), error.code(), error);
  }

  static SQLException error(String sqlState, String message) {
    return error(sqlState, message, null);
  }

  static SQLException error(String sqlState, String message, @Nullable Throwable cause) {
    return asSql(new FenceException(message, sqlState, cause));
  }

  static String stateOf(SQLException error) {
    return Objects.requireNonNullElse(error.getSQLState(), "");
  }

  /** An error without a code counts too, because HikariCP has none for a closed connection. */
  static boolean isBroken(SQLException error) {
    return stateOf(error).isEmpty() || Errors.isBroken(error);
  }

  static boolean isUnknownOutcome(@Nullable Throwable error) {
    return error != null && UNKNOWN_OUTCOME.equals(Errors.state(error));
  }

  /** Throws if a commit has succeeded without its standbys, because a failover could undo it. */
  static void requireConfirmed(@Nullable SQLWarning first) throws SQLException {
    for (SQLWarning warning = first; warning != null; warning = warning.getNextWarning()) {
      // That warning has no SQLSTATE, and its text is translated.
      if (PgjdbcAdapter.field(warning, "Routine").equals("SyncRepWaitForLSN")) {
        throw error(UNKNOWN_OUTCOME, "the wait for the synchronous standbys was cancelled");
      }
    }
  }

  /** Runs a step of a clean-up, whose error must not replace the outcome of the call. */
  static void attempt(Fence.Action<SQLException> action) {
    try {
      action.run();
    } catch (SQLException ignored) {
      // The next call will find that the connection is closed.
    }
  }
}

package fencedb;

import java.lang.reflect.Field;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/** What Fence needs of pgjdbc beyond JDBC's contract. Reflection keeps that driver optional. */
final class PgjdbcAdapter {
  private PgjdbcAdapter() {}

  /** The Severity, Message, Detail or Hint that the server has sent, or else an empty text. */
  static String field(Throwable error, String name) {
    try {
      Object fields = get(error, "ServerErrorMessage");
      return fields == null ? "" : Objects.toString(get(fields, name), "");
    } catch (ReflectiveOperationException e) {
      return "";
    }
  }

  /**
   * JDBC has no such question, but pgjdbc refuses this call in a transaction, and sends nothing.
   */
  static boolean isInTransaction(Connection connection) {
    try {
      connection.setReadOnly(connection.isReadOnly());
      return false;
    } catch (SQLException e) {
      return true;
    }
  }

  /** Whether it is the driver's own object. The driver's forks change only the package's name. */
  static boolean isUnwrapped(Connection connection) {
    return connection.getClass().getSimpleName().equals("PgConnection");
  }

  /** Keeps a statement unnamed, because a pooler may give the next call another backend. */
  static void keepUnnamed(Statement statement) {
    try {
      Class<?> type = load("org.postgresql.PGStatement", statement);
      type.getMethod("setPrepareThreshold", int.class).invoke(statement.unwrap(type), 0);
    } catch (ReflectiveOperationException | SQLException e) {
      // Another driver follows its own settings.
    }
  }

  /**
   * Returns the count or the result set of each statement in a text, or nothing with another
   * driver. JDBC would show a later result only after discarding the earlier ones.
   */
  static List<Object> results(Statement statement) {
    try {
      Class<?> type = load("org.postgresql.jdbc.PgStatement", statement);
      Field first = type.getDeclaredField("result");
      first.setAccessible(true);
      List<Object> results = new ArrayList<>();
      for (Object one = first.get(statement.unwrap(type)); one != null; one = get(one, "Next")) {
        results.add(Objects.requireNonNullElse(get(one, "ResultSet"), get(one, "UpdateCount")));
      }
      return List.copyOf(results);
    } catch (ReflectiveOperationException | SQLException | RuntimeException e) {
      return List.of();
    }
  }

  private static Class<?> load(String name, Statement statement) throws ClassNotFoundException {
    return Class.forName(name, false, statement.getClass().getClassLoader());
  }

  private static @Nullable Object get(Object target, String property)
      throws ReflectiveOperationException {
    return target.getClass().getMethod("get" + property).invoke(target);
  }
}

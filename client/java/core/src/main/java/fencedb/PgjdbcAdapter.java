package fencedb;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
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

  /** Keeps a statement unnamed, because a pooler may give the next call another backend. */
  static void keepUnnamed(Statement statement) {
    try {
      Class<?> type =
          Class.forName("org.postgresql.PGStatement", false, statement.getClass().getClassLoader());
      type.getMethod("setPrepareThreshold", int.class).invoke(statement.unwrap(type), 0);
    } catch (ReflectiveOperationException | SQLException e) {
      // Another driver follows its own settings.
    }
  }

  private static @Nullable Object get(Object target, String property)
      throws ReflectiveOperationException {
    return target.getClass().getMethod("get" + property).invoke(target);
  }
}

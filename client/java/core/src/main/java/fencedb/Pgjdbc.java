package fencedb;

import java.sql.SQLException;
import java.sql.Statement;
import java.util.Objects;

/** What pgjdbc's public classes offer beyond JDBC. Reflection keeps that driver optional. */
final class Pgjdbc {
  private Pgjdbc() {}

  /** The Severity, Message, Detail or Hint that the server has sent, or else an empty text. */
  static String field(Throwable error, String name) {
    try {
      Object fields = error.getClass().getMethod("getServerErrorMessage").invoke(error);
      return fields == null
          ? ""
          : Objects.toString(fields.getClass().getMethod("get" + name).invoke(fields), "");
    } catch (ReflectiveOperationException e) {
      return "";
    }
  }

  /** A pooler may give the next call a backend that lacks a named statement. */
  static void keepUnnamed(Statement statement) {
    try {
      Class<?> type =
          Class.forName("org.postgresql.PGStatement", false, statement.getClass().getClassLoader());
      type.getMethod("setPrepareThreshold", int.class).invoke(statement.unwrap(type), 0);
    } catch (ReflectiveOperationException | SQLException e) {
      // Another driver follows its own settings.
    }
  }
}

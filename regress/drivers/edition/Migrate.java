// See ../test_programs.py. The argument is the file of the script.
import java.nio.file.*;
import java.sql.*;

class Migrate {
  public static void main(String[] arguments) throws Exception {
    String script = Files.readString(Path.of(arguments[0]));
    try (Connection db = DriverManager.getConnection(System.getenv("JDBC_URL"))) {
      db.setAutoCommit(false);
      db.createStatement().execute(System.getenv("PREPARE"));
      db.prepareStatement(script).execute();
      report(db);
      db.rollback();
      report(db);
      db.createStatement().execute(System.getenv("PREPARE"));
      db.createStatement().execute(script);
      report(db);
      db.commit();
      report(db);
      db.setAutoCommit(true);
      db.createStatement().execute(System.getenv("CLAIM"));
      PreparedStatement append = db.prepareStatement(System.getenv("APPEND"));
      append.setString(1, "late");
      try {
        append.executeQuery();
      } catch (SQLException error) {
        System.out.println(error.getSQLState());
      }
    }
  }

  static void report(Connection db) throws SQLException {
    ResultSet rows = db.createStatement().executeQuery(System.getenv("REPORT"));
    rows.next();
    System.out.println(rows.getString(1));
  }
}

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;

// sqlite-jdbc: lists every table's columns, and goes on after a refused commit.
public class SqliteJdbc {
  static String attempt(Statement statement, String sql) {
    try {
      statement.execute(sql);
      return "ok";
    } catch (SQLException error) {
      return error.getMessage().replaceAll("(?s).*?(ZF\\d+).*", "$1");
    }
  }

  static boolean listsColumns(Connection db) {
    try (ResultSet columns = db.getMetaData().getColumns(null, null, "%", "%")) {
      return columns.next();
    } catch (SQLException error) {
      return false;
    }
  }

  public static void main(String[] arguments) throws SQLException {
    String url = "jdbc:sqlite:" + arguments[0] + "?enable_load_extension=true";
    for (boolean cured : new boolean[] {false, true}) {
      try (Connection db = DriverManager.getConnection(url);
          Statement statement = db.createStatement()) {
        System.out.print(listsColumns(db) + " ");
        statement.executeQuery("SELECT load_extension('" + arguments[1] + "')").close();
        System.out.print(listsColumns(db) + " ");
        db.setAutoCommit(false);
        System.out.print(attempt(statement, arguments[2]) + " ");
        try {
          db.commit();
        } catch (SQLException error) {
          if (cured) {
            statement.execute("BEGIN");
          }
        }
        statement.execute("INSERT INTO note VALUES ('" + cured + "')");
        System.out.println(attempt(statement, "ROLLBACK").equals("ok"));
      }
    }
  }
}

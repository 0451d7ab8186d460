import java.sql.*;
import java.util.UUID;
import org.postgresql.util.PSQLException;

class WithJdbc {
  public static void main(String[] arguments) throws Exception {
    int key = 42;
    try (Connection db = DriverManager.getConnection(System.getenv("JDBC_URL"))) {
      db.setAutoCommit(false);
      ResultSet lease =
          run(db, "SELECT l->>'epoch', l->>'writer' FROM fence.fence_acquire('app', ?) l", key);
      long epoch = lease.getLong(1);
      UUID writer = UUID.fromString(lease.getString(2));
      run(db, "UPDATE accounts SET balance = balance + 1 WHERE id = ? RETURNING id", key);
      run(
          db,
          "SELECT fence.fenced_append_text('app', ?, ?, ?, ?, ?)",
          key,
          epoch,
          writer,
          1,
          arguments[0]);
      db.commit();
      db.setAutoCommit(true);
      run(db, "SELECT fence.fence_renew('app', ?, ?, ?, ?)", key, epoch, writer, 60000);
      byte[] payload = run(db, "SELECT payload FROM fence.oplog_read('app', ?)", key).getBytes(1);
      run(db, "SELECT fence.fence_release('app', ?, ?, ?)", key, epoch, writer);
      try {
        run(db, "SELECT fence.fence_check('app', ?, ?, ?)", key, epoch, writer);
      } catch (PSQLException error) {
        System.out.println(error.getSQLState() + " " + error.getServerErrorMessage().getDetail());
      }
      if (arguments.length > 1) {
        run(db, "SELECT fence.delegation_grant('app', ?, ?, 300000, 0)", key, arguments[1]);
      }
      System.out.write(payload);
      System.out.flush();
    }
  }

  // Returns the first row.
  static ResultSet run(Connection db, String sql, Object... values) throws SQLException {
    PreparedStatement statement = db.prepareStatement(sql);
    for (int i = 0; i < values.length; i++) {
      statement.setObject(i + 1, values[i]);
    }
    ResultSet rows = statement.executeQuery();
    rows.next();
    return rows;
  }
}

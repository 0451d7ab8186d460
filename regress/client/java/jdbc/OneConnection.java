package fencedb;

import com.google.gson.JsonObject;
import java.io.StringReader;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.postgresql.PGConnection;

/** An application with one key and one connection at a time. */
class OneConnection extends Player {
  final Key key = fence.key("app", "a");
  Connection db;

  OneConnection(JsonObject order) throws SQLException {
    super(order);
    connect(source);
  }

  /** Both the action and its block must be refused. */
  final void isRefused(Fence.Action<Exception> action) {
    Work<Exception> work =
        owner -> {
          revoke("a");
          fails("refused", action);
        };
    fails("refused", () -> key.acquire(work));
  }

  /** The commit follows the block, so only the action can have asserted the key. */
  final void isFencedUntilCommit(Fence.Action<Exception> action) throws Exception {
    key.acquire(owner -> action.run());
    revoke("a");
    fails("refused", db::commit);
  }

  final void connect(DataSource from) throws SQLException {
    db = closing(from.getConnection());
  }

  final void write(int n) throws SQLException {
    sql(db, "INSERT INTO note VALUES (" + n + ")");
  }

  final void copy(int n) throws Exception {
    db.unwrap(PGConnection.class)
        .getCopyAPI()
        .copyIn("COPY note FROM STDIN", new StringReader(n + "\n"));
  }

  final ResultSet row(String query) throws SQLException {
    ResultSet rows = db.createStatement().executeQuery(query);
    same(true, rows.next());
    return rows;
  }

  static int count(ResultSet rows) throws SQLException {
    int count = 0;
    while (rows.next()) {
      count++;
    }
    return count;
  }
}

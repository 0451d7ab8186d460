package written_for_0_8_0;

import static written_for_0_8_0.Checks.URL;
import static written_for_0_8_0.Checks.same;
import static written_for_0_8_0.Checks.warningsWith;

import fencedb.Fence;
import fencedb.FenceException.Contended;
import fencedb.Key;
import fencedb.Owner;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import javax.sql.DataSource;
import org.postgresql.ds.PGSimpleDataSource;

/**
 * fence-core 0.8.0 added no name, so this relies on what it newly promised: a job that catches a
 * violated CHECK gets a warning, and a call that does not wait leaves no place in the line. It
 * passes on that release. Never adapt it to a later one.
 */
final class OnJdbc {
  private OnJdbc() {}

  public static void main(String[] arguments) throws SQLException {
    var plain = new PGSimpleDataSource();
    plain.setUrl(URL);
    DataSource source = Fence.followOwner(plain);
    try (var fence = new Fence(plain::getConnection);
        var db = plain.getConnection();
        var sql = db.createStatement()) {
      sql.execute("CREATE TABLE checked(n int UNIQUE CHECK (n > 0))");
      sql.execute("INSERT INTO checked VALUES (1)");
      List<String> warnings = warningsWith("done-despite-failure");
      Key job = fence.key("0.8.0", "job");
      same(true, job.once(1, owner -> same("23505", failureOfInsert(source, 1))));
      same(0, warnings.size());
      same(true, job.once(2, owner -> same("23514", failureOfInsert(source, 0))));
      same(1, warnings.size());
      same(false, job.once(2, Owner::progress));

      sql.execute("SELECT fence.fence_acquire('0.8.0', 'busy', 60000)");
      try {
        fence.key("0.8.0", "busy").waitFor(Duration.ZERO).acquire(Owner::progress);
        throw new AssertionError("the key is free");
      } catch (Contended busy) {
        String line = "SELECT FROM fence.fence_candidates WHERE namespace = '0.8.0'";
        same(false, sql.executeQuery(line + " AND position > 0").next());
      }
    }
    System.out.println("done");
  }

  private static String failureOfInsert(DataSource source, int n) {
    try (var db = source.getConnection();
        var sql = db.createStatement()) {
      sql.execute("INSERT INTO checked VALUES (" + n + ")");
      return "none";
    } catch (SQLException e) {
      return String.valueOf(e.getSQLState());
    }
  }
}

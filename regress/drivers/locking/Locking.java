import static java.nio.charset.StandardCharsets.UTF_8;

import java.sql.*;
import java.util.*;
import java.util.concurrent.*;

class Locking {
  static final String URL = System.getenv("JDBC_URL");

  public static void main(String[] arguments) throws Exception {
    if (arguments.length > 0) {
      inOneString(Integer.parseInt(arguments[0]), Integer.parseInt(arguments[1]));
      return;
    }
    Scanner lines = new Scanner(System.in, UTF_8);
    System.out.println("ready");
    while (lines.hasNextLine()) {
      try (Connection db = DriverManager.getConnection(URL)) {
        db.setAutoCommit(false);
        PreparedStatement lock = db.prepareStatement("SELECT fence.fence_lock('wallets', ?, ?)");
        lock.setLong(1, 7);
        lock.setLong(2, Long.parseLong(lines.nextLine()));
        lock.execute();
        ResultSet wallet = db.createStatement().executeQuery("SELECT cents FROM wallet");
        wallet.next();
        System.out.println("holds");
        lines.nextLine();
        db.createStatement().execute("UPDATE wallet SET cents = " + (wallet.getInt(1) + 1));
        db.commit();
        System.out.println("committed");
      } catch (SQLException error) {
        System.out.println("failed: " + error.toString().replace('\n', ' '));
      }
    }
  }

  static void inOneString(int threads, int rounds) throws Exception {
    // A plain "cents + 1" would need no lock, but the subquery is not repeated after a wait.
    String sql =
        "SELECT fence.fence_lock('wallets', 7);"
            + " UPDATE wallet SET cents = (SELECT cents + 1 FROM wallet, pg_sleep(0.01))";
    Callable<Void> increments =
        () -> {
          try (Connection db = DriverManager.getConnection(URL)) {
            for (int round = 0; round < rounds; round++) {
              db.prepareStatement(sql).execute();
            }
          }
          return null;
        };
    ExecutorService pool = Executors.newCachedThreadPool();
    var outcomes = pool.invokeAll(Collections.nCopies(threads, increments));
    pool.shutdown();
    for (Future<Void> outcome : outcomes) {
      outcome.get();
    }
  }
}

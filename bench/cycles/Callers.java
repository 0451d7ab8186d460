import com.zaxxer.hikari.HikariDataSource;
import fencedb.Fence;
import fencedb.Owner;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;
import javax.sql.DataSource;

/** Java's callers, as bench/cycle_programs.py describes them. The argument is a JDBC URL. */
final class Callers {
  private static Fence fence;
  private static DataSource plain;
  private static DataSource hooked;

  private final String kind;
  private final long nanos;
  private final long workMs;
  private final List<String> keys;
  private final long[] steps;
  private final AtomicLong began = new AtomicLong();
  private final AtomicLong ended = new AtomicLong();
  private final CyclicBarrier ready;
  private final CyclicBarrier done;

  private Callers(List<String> words) {
    kind = words.get(0);
    nanos = Long.parseLong(words.get(1)) * 1_000_000;
    workMs = Long.parseLong(words.get(2));
    keys = words.subList(3, words.size());
    steps = new long[keys.size()];
    ready = new CyclicBarrier(keys.size(), () -> began.set(System.nanoTime()));
    done = new CyclicBarrier(keys.size(), () -> ended.set(System.nanoTime()));
  }

  public static void main(String[] arguments) throws Exception {
    var pool = new HikariDataSource();
    pool.setJdbcUrl(arguments[0]);
    plain = pool;
    hooked = Fence.followOwner(pool);
    fence =
        new Fence(
            () -> DriverManager.getConnection(arguments[0]), Duration.ofSeconds(30), "cycler", 9);
    for (String line = IO.readln(); line != null; line = IO.readln()) {
      IO.println(new Callers(List.of(line.split(" "))).run());
    }
    Runtime.getRuntime().halt(0); // Some callers still wait.
  }

  private String run() throws InterruptedException {
    var threads =
        IntStream.range(0, keys.size())
            .mapToObj(index -> Thread.ofPlatform().start(() -> call(index)))
            .toList();
    if (kind.equals("background")) {
      return "ok";
    }
    for (var thread : threads) {
      thread.join();
    }
    var answer = new StringBuilder().append((ended.get() - began.get()) / 1e9);
    for (long count : steps) {
      answer.append(' ').append(count);
    }
    return answer.toString();
  }

  private void call(int index) {
    try {
      if (kind.equals("hooked")) {
        fence.key("cycles", keys.get(index)).acquire(_ -> repeat(index));
      } else {
        repeat(index);
      }
    } catch (Exception error) { // The other callers would wait for this one.
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
  }

  private void repeat(int index) throws Exception {
    ready.await();
    do {
      step(keys.get(index), ++steps[index]);
    } while (System.nanoTime() - began.get() < nanos);
    done.await();
  }

  private void step(String name, long number) throws Exception {
    // The other clients wait for a busy key by default.
    var key = fence.key("cycles", name).waitFor(Duration.ofHours(1));
    switch (kind) {
      case "lock" -> {
        try (var db = plain.getConnection()) {
          require(select(db, "pg_advisory_lock(hashtextextended(?, 0)) IS NOT NULL", name));
          Thread.sleep(workMs);
          require(select(db, "pg_advisory_unlock(hashtextextended(?, 0))", name));
        }
      }
      case "hooked" -> {
        try (var db = hooked.getConnection();
            var insert = db.prepareStatement("INSERT INTO written VALUES (?)")) {
          insert.setString(1, name);
          insert.executeUpdate();
        }
      }
      case "once" -> require(key.once(number, this::hold));
      default -> key.acquire(this::hold);
    }
  }

  private void hold(Owner owner) throws InterruptedException {
    Thread.sleep(workMs);
    require(owner.loss().isEmpty());
  }

  private static boolean select(Connection db, String call, String key) throws SQLException {
    try (var query = db.prepareStatement("SELECT " + call)) {
      query.setString(1, key);
      var rows = query.executeQuery();
      return rows.next() && rows.getBoolean(1);
    }
  }

  private static void require(boolean holds) {
    if (!holds) {
      throw new IllegalStateException("a key was not held");
    }
  }
}

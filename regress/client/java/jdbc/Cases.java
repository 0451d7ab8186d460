package fencedb;

import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.sun.management.ThreadMXBean;
import java.lang.management.ManagementFactory;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.time.Duration;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import org.jspecify.annotations.NullUnmarked;

/** Plays the steps of a case in cases.txt. */
@NullUnmarked
final class Cases extends Player {
  private final Duration shortLease = Duration.ofMillis(order.get("shortLease").getAsLong());

  private Connection connection;
  private boolean inTransaction;
  private FutureTask<Void> task;
  private Thread thread;
  private int lastTrips;

  Cases(JsonObject order) {
    super(order);
  }

  void steps() throws Exception {
    // Loading classes must not use up a short lease.
    fence.key("app", "warm-up").acquire(owner -> sql(connection(), "SELECT 1"));
    play(order.getAsJsonArray("steps"));
  }

  private void play(JsonArray steps) throws Exception {
    for (JsonElement element : steps) {
      JsonArray step = element.getAsJsonArray();
      String verb = step.get(0).getAsString();
      String text = step.get(1).getAsString();
      String wanted = step.get(2).getAsString();
      Fence.Action<Exception> inner = () -> play(step.get(3).getAsJsonArray());
      System.out.println(verb + " " + text);
      if (wanted.isEmpty()) {
        step(verb, text, inner);
      } else {
        Exception error = fails(wanted, () -> step(verb, text, inner));
        if (wanted.equals("refused") && !verb.equals("transaction")) {
          same(verb.matches("own|job|use"), error instanceof FenceException.Refused);
        }
      }
    }
  }

  private void step(String verb, String text, Fence.Action<Exception> inner) throws Exception {
    String[] words = text.split(" ", 2);
    Work<Exception> work =
        owner -> {
          same(owner, Fence.current().orElseThrow());
          inner.run();
        };
    switch (verb) {
      // Java has no owner without a block. The nearest is a block that is hidden and entered again.
      case "take" -> closing(Fence.unfenced(() -> take(key(words))));
      case "own", "use" -> key(words).acquire(work);
      case "job" -> same(true, key(words).once(1, work));
      case "skipped" -> same(false, key(words).once(1, work));
      case "warnings" -> same(Long.valueOf(words[0]), warnings(words[1]));
      case "unfenced" -> Fence.unfenced(inner);
      case "transaction" -> transaction(inner);
      case "write" -> sql(connection(), "INSERT INTO note VALUES (" + text + ")");
      case "read" -> sql(connection(), "SELECT count(*) FROM note");
      case "sql" -> sql(connection(), text);
      case "value" -> same(words[0], sql(connection(), words[1]));
      case "fail" -> throw new IllegalStateException("failed");
      case "later" -> later(inner);
      case "resume" -> resume();
      case "revoke" -> revoke(text);
      case "notice" -> same(true, lease(text).verify() != null);
      case "trips" -> trips(text, inner);
      case "for_leases" -> repeat(shortLease.multipliedBy(Long.parseLong(text)), inner);
      case "level" -> level(Integer.parseInt(text), inner);
      case "assert_no_open_transaction" -> ask(verb);
      default -> ask(verb, text);
    }
  }

  private Key key(String[] words) {
    if (words.length == 1) {
      return fence.key("app", words[0]);
    }
    Key key = fence(shortLease).key("app", words[0]);
    return switch (words[1]) {
      case "max_stall" -> key.maxStall(shortLease);
      case "max_hold" -> key.maxHold(shortLease);
      default -> key;
    };
  }

  private static AutoCloseable take(Key key) {
    Key.Entry entry = key.enter(Duration.ZERO).orElseThrow();
    return () -> {
      try {
        entry.close();
      } catch (FenceException.Refused e) {
        same(true, entry.owner().loss().isPresent());
      }
    };
  }

  /** A pool gets its connection back between transactions. */
  private Connection connection() throws SQLException {
    boolean isPooled = order.get("pool").getAsString().equals("hikari");
    if (connection != null && !inTransaction && (isPooled || connection.isClosed())) {
      connection.close();
      connection = null;
    }
    if (connection == null) {
      connection = closing(source.getConnection());
    }
    return connection;
  }

  private void transaction(Fence.Action<Exception> inner) throws Exception {
    if (inTransaction) {
      savepoint(inner);
      return;
    }
    connection().setAutoCommit(false);
    inTransaction = true;
    try {
      inner.run();
      connection.commit();
    } catch (Exception e) {
      connection.rollback();
      throw e;
    } finally {
      inTransaction = false;
      connection.setAutoCommit(true);
    }
  }

  private void savepoint(Fence.Action<Exception> inner) throws Exception {
    Savepoint savepoint = connection.setSavepoint();
    try {
      inner.run();
      connection.releaseSavepoint(savepoint);
    } catch (Exception e) {
      connection.rollback(savepoint);
      throw e;
    }
  }

  private void later(Fence.Action<Exception> inner) {
    task =
        new FutureTask<>(
            () -> {
              inner.run();
              return null;
            });
    Fence.carry(carried -> thread = new Thread(carried)).execute(task);
  }

  private void resume() throws Exception {
    thread.start();
    try {
      task.get();
    } catch (ExecutionException e) {
      if (e.getCause() instanceof Exception thrown) {
        throw thrown;
      }
      throw new AssertionError(e);
    }
  }

  private void trips(String limit, Fence.Action<Exception> inner) throws Exception {
    int most = Integer.parseInt(limit) + (limit.startsWith("+") ? lastTrips : 0);
    int before = ask("proxy", "trips").getAsInt();
    inner.run();
    lastTrips = ask("proxy", "trips").getAsInt() - before;
    if (lastTrips < Integer.signum(most) || lastTrips > most) {
      throw new AssertionError(lastTrips + " round trips instead of " + most);
    }
  }

  /** It counts the bytes that this thread allocates. */
  private static void level(int count, Fence.Action<Exception> inner) throws Exception {
    var threads = (ThreadMXBean) ManagementFactory.getThreadMXBean();
    long[] bytes = new long[20];
    for (int done = 0; done < count; done++) {
      long before = threads.getCurrentThreadAllocatedBytes();
      inner.run();
      bytes[done * 20 / count] += threads.getCurrentThreadAllocatedBytes() - before;
    }
    if (bytes[19] <= 0 || bytes[19] > bytes[0] * 1.5) {
      throw new AssertionError(bytes[0] + " bytes, and then " + bytes[19]);
    }
  }

  private static void repeat(Duration time, Fence.Action<Exception> inner) throws Exception {
    for (long start = System.nanoTime(); System.nanoTime() - start < time.toNanos(); ) {
      inner.run();
      Thread.sleep(50);
    }
  }
}

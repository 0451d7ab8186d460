package fencedb;

import fencedb.FenceException.Unavailable;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * One of a session's two connections, with the only thread that uses it. So no call overtakes
 * another, no owner is current there, and the interrupt of a virtual thread cannot close its
 * socket.
 */
final class Channel {
  /** The rows of a query, each a name and a value. */
  record Answer(long sentAt, Map<String, String> values) {
    boolean is(String name) {
      return "true".equals(values.get(name));
    }

    long number(String name) {
      return Long.parseLong(values.getOrDefault(name, "0"));
    }
  }

  private static final String FUNCTIONS =
      "SELECT proname, 'true' FROM pg_catalog.pg_proc"
          + " WHERE pronamespace = pg_catalog.to_regnamespace('fence')";

  private final ScheduledThreadPoolExecutor thread;
  private final Dialer dialer;
  private final Log log;
  private final boolean renews;
  private volatile @Nullable Connection connection;
  private volatile boolean closed;
  private long dueAt; // The running task was due then.
  private long silentAt; // A new connection last missed a deadline then.
  private long unanswered;

  Channel(Dialer dialer, Log log, boolean renews) {
    this.thread = Threads.serial(renews ? "fence-renewals" : "fence-calls");
    this.dialer = dialer;
    this.log = log;
    this.renews = renews;
  }

  /** Runs a task, which may query, on the channel's thread. Returns what cancels it. */
  Runnable after(long delay, Runnable task) {
    long due = Clock.now() + Math.max(delay, 0);
    Runnable timed =
        () -> {
          dueAt = due;
          try {
            task.run();
          } catch (RuntimeException | Error e) { // The executor would hide it.
            log.event(Level.ERROR, "internal-error", "has failed in the background", e);
          }
        };
    Future<?> scheduled = thread.schedule(timed, delay, TimeUnit.NANOSECONDS);
    return () -> scheduled.cancel(false);
  }

  /** Runs such a task and waits for it, which the deadlines of the queries limit. */
  <T> T call(Supplier<T> task) {
    return Threads.result(CompletableFuture.supplyAsync(task, ready -> after(0, ready)));
  }

  /** How many queries have lost their connection. The server may yet run those. */
  long unanswered() {
    return unanswered;
  }

  Connection connect() {
    if (closed) {
      throw closedError();
    }
    Connection open = connection;
    if (open == null) {
      open = dialer.connect(dueAt, renews);
      connection = open;
    }
    return open;
  }

  /**
   * For a query that is safe to repeat: a connection that broke while it was idle is no failure.
   */
  Answer query(long deadline, String sql, @Nullable Object... arguments) {
    boolean wasOpen = connection != null;
    try {
      return queryOnce(deadline, sql, arguments);
    } catch (Unavailable e) {
      if (!wasOpen || connection != null) {
        throw e;
      }
      return queryOnce(deadline, sql, arguments);
    }
  }

  Answer queryOnce(long deadline, String sql, @Nullable Object... arguments) {
    // Otherwise the last of many calls would wait for the deadlines of all before it.
    if (silentAt - dueAt > deadline) {
      throw silence(deadline, null);
    }
    boolean isNew = connection == null;
    Connection open = connect();
    // The answer or the deadline settles the query, whichever comes first.
    var settled = new AtomicBoolean();
    Runnable cancelTimer =
        Threads.after(
            deadline,
            () -> {
              if (!settled.getAndSet(true)) {
                abort(open);
              }
            });
    boolean usable = true;
    try {
      return execute(open, sql, arguments);
    } catch (SQLException | RuntimeException e) {
      // A read-only server may be a former primary.
      usable = !Errors.isBroken(e) && !"25006".equals(Errors.state(e)) && rollBack(open);
      unanswered += usable ? 0 : 1;
      if (settled.get()) {
        silentAt = isNew ? Clock.now() : silentAt;
        throw silence(deadline, e);
      }
      if (usable) {
        try {
          throw explain(open, e, arguments);
        } catch (SQLException unanswerable) {
          usable = false;
        }
      }
      throw Errors.translate(e);
    } finally {
      cancelTimer.run();
      if (settled.getAndSet(true) || !usable) {
        connection = null;
        Threads.background(() -> Dialer.close(open));
      }
    }
  }

  /** Translates a query's error, and asks the database for what its remedy depends on. */
  private FenceException explain(Connection open, Exception error, @Nullable Object[] arguments)
      throws SQLException {
    String state = Errors.state(error);
    if ("42501".equals(state) && arguments[0] instanceof String namespace) {
      // Behind a pooler, the role may differ from the login.
      Answer who = execute(open, "SELECT 'role', current_user::text", new Object[0]);
      return Errors.denied(error, String.valueOf(who.values().get("role")), namespace);
    }
    if ("3F000".equals(state) || "42883".equals(state)) {
      // Every release has fence_version, and fence_once came with 0.4.0.
      Answer functions = execute(open, FUNCTIONS, new Object[0]);
      if (!functions.is("fence_once")) {
        return functions.is("fence_version") ? Errors.tooOld(error) : Errors.notInstalled(error);
      }
    }
    return Errors.translate(error);
  }

  /** Takes one round trip, whatever the default isolation level is. */
  private Answer execute(Connection open, String sql, @Nullable Object[] arguments)
      throws SQLException {
    try (var statement =
        open.prepareStatement("BEGIN ISOLATION LEVEL READ COMMITTED; " + sql + "; END")) {
      PgjdbcAdapter.keepUnnamed(statement);
      for (int i = 0; i < arguments.length; i++) {
        if (arguments[i] instanceof Secret secret) {
          secret.bind(statement, i + 1);
        } else {
          statement.setObject(i + 1, arguments[i]);
        }
      }
      var answer = new Answer(Clock.now(), new HashMap<>());
      statement.execute();
      log.serverWarnings(statement.getWarnings());
      SqlErrors.requireConfirmed(statement.getWarnings());
      statement.getMoreResults();
      try (ResultSet rows = statement.getResultSet()) {
        while (rows.next()) {
          if (rows.getString(2) != null) {
            answer.values().put(rows.getString(1), rows.getString(2));
          }
        }
      }
      return answer;
    }
  }

  /** The driver knows whether the transaction is still open. A needless ROLLBACK logs a warning. */
  private static boolean rollBack(Connection open) {
    try {
      open.setAutoCommit(false);
      open.rollback();
      open.setAutoCommit(true);
      return true;
    } catch (SQLException | RuntimeException e) {
      return false;
    }
  }

  private static void abort(Connection open) {
    try {
      open.abort(Threads::background);
    } catch (SQLException e) {
      Threads.background(() -> Dialer.close(open));
    }
  }

  private static Unavailable silence(long deadline, @Nullable Throwable cause) {
    return new Unavailable(
        "the database has not answered within " + Text.seconds(deadline), null, cause);
  }

  static Unavailable closedError() {
    return new Unavailable("this Fence is closed", null, null);
  }

  boolean isClosed() {
    return closed;
  }

  /** The connection is closed after the query that is under way. */
  CompletableFuture<?> close() {
    closed = true;
    return CompletableFuture.runAsync(() -> Dialer.close(connection), thread);
  }
}

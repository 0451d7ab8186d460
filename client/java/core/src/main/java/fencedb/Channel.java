package fencedb;

import fencedb.FenceException.Unavailable;
import java.lang.System.Logger.Level;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * One of a session's connections, with the only thread that uses it. So no owner is current there,
 * and the interrupt of a virtual thread cannot close its socket.
 *
 * <p>A further channel never connects again, because a refused login must fail no call. Once its
 * connection has broken, the kept channel sends the rest of its task's queries.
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

  final long openedAt = Clock.now();

  private final ScheduledThreadPoolExecutor thread;
  private final Dialer dialer;
  private final Log log;
  private final boolean renews;
  private final @Nullable Channel kept; // Only a further channel has one.
  private volatile @Nullable Connection connection;
  private volatile boolean closed;
  private volatile boolean isQuerying;
  private volatile long usedAt = openedAt;
  private volatile long brokeAt = -Timing.FOREVER;
  private long dueAt; // The running task was due then.
  private long silentAt; // A new connection last missed a deadline then.
  private long unanswered;

  Channel(Dialer dialer, Log log, boolean renews) {
    this(dialer, log, renews, null);
  }

  private Channel(Dialer dialer, Log log, boolean renews, @Nullable Channel kept) {
    this.thread = Threads.serial(renews ? "fence-renewals" : "fence-calls");
    this.dialer = dialer;
    this.log = log;
    this.renews = renews;
    this.kept = kept;
  }

  /** Makes a further channel beside this one, which is the kept one. */
  Channel further(Connection open) {
    var channel = new Channel(dialer, log, false, this);
    channel.connection = open;
    return channel;
  }

  /** Runs a task, which may query, on the channel's thread. */
  void after(long delay, Runnable task) {
    at(Clock.now() + Math.max(delay, 0), task);
  }

  /** The time may have passed, if the task has waited for a channel. */
  void at(long due, Runnable task) {
    Runnable timed =
        () -> {
          dueAt = due;
          try {
            task.run();
          } catch (RuntimeException | Error e) { // The executor would hide it.
            log.event(Level.ERROR, "internal-error", "has failed in the background", e);
          }
        };
    var _ = thread.schedule(timed, due - Clock.now(), TimeUnit.NANOSECONDS);
  }

  /** Runs such a task and waits for it, which the deadlines of the queries limit. */
  <T> T call(Supplier<T> task) {
    return Threads.result(CompletableFuture.supplyAsync(task, ready -> after(0, ready)));
  }

  /** How many queries have lost their connection. The server may yet run those. */
  long unanswered() {
    return unanswered;
  }

  boolean isOpen() {
    return connection != null;
  }

  boolean isQuerying() {
    return isQuerying;
  }

  /** When its last query ended. */
  long usedAt() {
    return usedAt;
  }

  /** When a query last lost its connection, here or on a further channel. */
  long brokeAt() {
    return kept == null ? brokeAt : kept.brokeAt;
  }

  /**
   * Pings a connection that may have died while idle, because a query would wait for its whole
   * deadline. Returns false if it has closed the connection.
   */
  boolean verify() {
    Connection open = connection;
    if (open == null || usedAt > Math.max(Clock.now() - Timing.PING_AFTER, brokeAt())) {
      return true;
    }
    try {
      if (open.isValid(Math.toIntExact(Timing.PING_DEADLINE / Timing.SECOND))) {
        return true;
      }
    } catch (SQLException | RuntimeException e) {
      // It is of no use either.
    }
    drop(open);
    return false;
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
    if (isOpen()) {
      try {
        return queryOnce(deadline, sql, arguments);
      } catch (Unavailable e) {
        if (isOpen()) {
          throw e;
        }
      }
    }
    return kept == null
        ? send(deadline, sql, arguments)
        : passTo(kept, other -> other.query(deadline, sql, arguments));
  }

  Answer queryOnce(long deadline, String sql, @Nullable Object... arguments) {
    return kept == null || isOpen()
        ? send(deadline, sql, arguments)
        : passTo(kept, other -> other.queryOnce(deadline, sql, arguments));
  }

  private Answer passTo(Channel other, Function<Channel, Answer> query) {
    Supplier<Answer> counted =
        () -> {
          long before = other.unanswered;
          try {
            return query.apply(other);
          } finally {
            unanswered += other.unanswered - before;
          }
        };
    return Threads.result(CompletableFuture.supplyAsync(counted, ready -> other.at(dueAt, ready)));
  }

  private Answer send(long deadline, String sql, @Nullable Object[] arguments) {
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
    isQuerying = true;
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
      isQuerying = false;
      usedAt = Clock.now();
      cancelTimer.run();
      if (settled.getAndSet(true) || !usable) {
        Objects.requireNonNullElse(kept, this).brokeAt = Clock.now();
        drop(open);
      }
    }
  }

  private void drop(Connection open) {
    connection = null;
    Threads.background(() -> Dialer.close(open));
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

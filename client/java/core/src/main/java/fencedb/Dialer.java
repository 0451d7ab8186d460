package fencedb;

import fencedb.FenceException.Unavailable;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/** Opens a session's connections: one attempt at a time, with a deadline and growing pauses. */
final class Dialer {
  private static final Pattern HOSTS = Pattern.compile("^[^?]*?//(?:[^/?]*@)?([^/?;]+)");

  private final Fence.Connector connector;
  private final Timing timing;
  private final AtomicInteger hanging = new AtomicInteger();
  private @Nullable FenceException failure;
  private volatile long failedAt = -Timing.FOREVER;
  private volatile long connectedAt;
  private volatile long pause;
  private volatile long refusedSince = Timing.FOREVER;
  private volatile @Nullable String host; // null until the first connection

  Dialer(Fence.Connector connector, Timing timing) {
    this.connector = connector;
    this.timing = timing;
  }

  /** Makes a dialer whose attempts and failures are its own. */
  Dialer another() {
    return new Dialer(connector, timing);
  }

  long connectedAt() {
    return connectedAt;
  }

  long failedAt() {
    return failedAt;
  }

  boolean hasConnected() {
    return host != null;
  }

  String database() {
    return "the database" + Objects.toString(host, "");
  }

  /** Whether all logins have been refused for ten leases, of which none lies before that time. */
  boolean isRefusedTooLong(long since) {
    return Clock.now() - Math.max(since, refusedSince) >= timing.refusalLimit();
  }

  /** Calls that were due before an attempt failed share its error, so that they do not pile up. */
  Connection connect(long dueAt, boolean skipsPause) {
    if (!skipsPause && failedAt < dueAt) {
      Threads.pause(failedAt + pause - Clock.now());
    }
    synchronized (this) {
      if (failure != null
          && (failedAt >= dueAt
              || Clock.now() < failedAt + Timing.hangingConnectPause(hanging.get()))) {
        throw failure;
      }
      try {
        Connection connection = attempt();
        connectedAt = Clock.now();
        failure = null;
        pause = 0;
        refusedSince = Timing.FOREVER;
        return connection;
      } catch (CompletionException e) {
        failure = failed(Objects.requireNonNullElse(e.getCause(), e));
        throw failure;
      }
    }
  }

  /** JDBC cannot end a login, so it runs on a thread that can be left behind. */
  private Connection attempt() {
    var result = new CompletableFuture<Connection>();
    hanging.incrementAndGet();
    Threads.background(() -> open(result));
    if (!Threads.awaitUninterruptibly(result, timing.callDeadline())) {
      result.completeExceptionally(
          new SQLException(
              "no answer within "
                  + Text.seconds(timing.callDeadline())
                  + "; to pass a silent host, set connectTimeout=2",
              "08001"));
    }
    return result.join();
  }

  private void open(CompletableFuture<Connection> result) {
    Connection connection = null;
    try {
      connection = Objects.requireNonNull(connector.connect(), "the connector has returned null");
      requirePostgreSql(
          connection,
          "in Spring Boot, spring.autoconfigure.exclude=fencedb.spring.FenceAutoConfiguration runs"
              + " the application with nothing fenced");
      connection.setAutoCommit(true);
      Matcher hosts = HOSTS.matcher(String.valueOf(connection.getMetaData().getURL()));
      host = hosts.find() ? " at " + Text.escaped(hosts.group(1)) : "";
      if (!result.complete(connection)) {
        close(connection);
      }
    } catch (Throwable e) {
      result.completeExceptionally(e);
      close(connection);
    } finally {
      hanging.decrementAndGet();
    }
  }

  /** Another database would only report a syntax error in Fence's SQL. */
  static void requirePostgreSql(Connection connection, String remedy) throws SQLException {
    String product = String.valueOf(connection.getMetaData().getDatabaseProductName());
    // EDB's fork of the driver gives its PostgreSQL the second name.
    if (!product.contains("PostgreSQL") && !product.equals("EnterpriseDB")) {
      throw new SQLException(
          "Fence needs PostgreSQL, but the database is " + Text.escaped(product) + "; " + remedy,
          "0A000");
    }
  }

  private FenceException failed(Throwable error) {
    boolean refused = Errors.isRefusedLogin(error);
    failedAt = Clock.now();
    pause = Timing.connectPause(pause);
    refusedSince = refused ? Math.min(refusedSince, failedAt) : Timing.FOREVER;
    String message = "cannot connect: " + Errors.describe(error);
    return refused && !hasConnected()
        ? new FenceException(message, Errors.state(error), error)
        : new Unavailable(message, Errors.state(error), error);
  }

  static void close(@Nullable Connection connection) {
    try {
      if (connection != null) {
        connection.close();
      }
    } catch (SQLException | RuntimeException e) {
      // It is broken already.
    }
  }
}

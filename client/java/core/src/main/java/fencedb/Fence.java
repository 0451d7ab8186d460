package fencedb;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.HashSet;
import java.util.Objects;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * A session that takes keys and renews their leases. One serves all threads of an application. It
 * opens two connections at its first use, and logs to the {@link System.Logger} {@code fencedb}.
 *
 * <pre>{@code
 * var fence = new Fence(() -> DriverManager.getConnection(url));
 * DataSource source = Fence.followOwner(pool);
 * fence.key("cron", "bill").once(Duration.ofHours(22), owner -> bill(source));
 * }</pre>
 */
public final class Fence implements AutoCloseable {
  /** Opens Fence's own connections. */
  @FunctionalInterface
  public interface Connector {
    /**
     * Opens a connection to the primary. Do not borrow it from the application's pool: if that ran
     * dry, leases could not be renewed.
     *
     * @return a new connection, which Fence will close
     * @throws SQLException if it cannot be opened
     */
    Connection connect() throws SQLException;
  }

  final Session session;
  private final Set<Leader> leaders = new HashSet<>();
  private boolean closed; // guarded by leaders

  /**
   * Creates a session with leases of 30 seconds and the default label. It does not connect yet.
   *
   * @param connector opens its connections
   */
  public Fence(Connector connector) {
    this(connector, Duration.ofSeconds(30), null);
  }

  /**
   * Creates a session. It does not connect yet.
   *
   * @param connector opens its connections
   * @param lease for how long a crashed owner keeps its key, from 100 ms to 24 hours
   * @param label names this process in logs and views, in 1 to 255 bytes; null means host and PID
   * @throws IllegalArgumentException if the lease or the label is out of range
   */
  public Fence(Connector connector, Duration lease, @Nullable String label) {
    long length = Timing.nanos("lease", lease);
    if (length < 100 * Timing.MILLISECOND || length > Duration.ofDays(1).toNanos()) {
      throw new IllegalArgumentException(
          "the lease must be from 100 ms to 24 hours, but is " + lease);
    }
    String name = label == null ? hostName() + ":" + ProcessHandle.current().pid() : label;
    Name.requireText("label", name);
    if (name.getBytes(StandardCharsets.UTF_8).length > 255) {
      throw new IllegalArgumentException("the label must have at most 255 bytes");
    }
    session = new Session(Objects.requireNonNull(connector, "connector"), new Timing(length), name);
  }

  /**
   * Names a key, without using the database.
   *
   * @param namespace the group of keys, in at most 255 bytes
   * @param key the key, in at most 1,024 bytes
   * @return the key, with no wait and no limits
   * @throws IllegalArgumentException if either is empty, or is text that PostgreSQL cannot store
   */
  public Key key(String namespace, String key) {
    return new Key(this, new Name(namespace, key), 0, Timing.FOREVER, Timing.FOREVER);
  }

  /**
   * Ends all waits and leaders, gives running work one lease to end, releases every key, and closes
   * the connections. Work that takes longer loses its key. An interrupt does not shorten this.
   */
  @Override
  public void close() {
    synchronized (leaders) {
      closed = true;
      leaders.forEach(Leader::stop);
    }
    session.close();
  }

  void start(Leader leader) {
    synchronized (leaders) {
      if (closed) {
        throw Channel.closedError();
      }
      leaders.add(leader);
      leader.start();
    }
  }

  void forget(Leader leader) {
    synchronized (leaders) {
      leaders.remove(leader);
    }
  }

  private static String hostName() {
    try {
      return InetAddress.getLocalHost().getHostName();
    } catch (UnknownHostException e) {
      return Objects.requireNonNullElse(System.getenv("HOSTNAME"), "java");
    }
  }
}

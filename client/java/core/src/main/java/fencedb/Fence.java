package fencedb;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Wrapper;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.concurrent.Executor;
import javax.sql.DataSource;
import org.jspecify.annotations.Nullable;

/**
 * A session that takes keys and renews their leases. One serves all threads of an application. It
 * logs to the {@link System.Logger} {@code fencedb}.
 *
 * <p>It opens two connections at its first use, and its calls take turns on one of them. If many
 * callers share it, as when each request takes a key, give it {@code maxConnections}.
 *
 * <pre>{@code
 * var fence = new Fence(() -> DriverManager.getConnection(url));
 * DataSource source = Fence.followOwner(pool);
 * fence.key("cron", "bill").once(LocalDate.now(zone), owner -> bill(source));
 * }</pre>
 */
public final class Fence implements AutoCloseable {
  /** Opens Fence's own connections. */
  @FunctionalInterface
  public interface Connector {
    /**
     * Opens a connection to the primary. Do not borrow it from the application's pool: if that ran
     * dry, leases could not be renewed. Several threads may call this at once.
     *
     * @return a new connection, which Fence will close
     * @throws SQLException if it cannot be opened
     */
    Connection connect() throws SQLException;
  }

  final Session session;
  private final Leaders leaders = new Leaders();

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
    this(connector, lease, label, OptionalInt.empty());
  }

  /**
   * Creates a session for many callers. It does not connect yet. While calls for different keys
   * wait for each other, it opens further connections, and closes those after 5 seconds without
   * use.
   *
   * @param connector opens its connections
   * @param lease as for {@link #Fence(Connector, Duration, String)}
   * @param label as for {@link #Fence(Connector, Duration, String)}
   * @param maxConnections the most connections that it has at once, which is at least 3. The other
   *     constructors allow 2.
   * @throws IllegalArgumentException if an argument is out of range
   */
  public Fence(Connector connector, Duration lease, @Nullable String label, int maxConnections) {
    this(connector, lease, label, OptionalInt.of(maxConnections));
  }

  private Fence(
      Connector connector, Duration lease, @Nullable String label, OptionalInt maxConnections) {
    if (maxConnections.isPresent() && maxConnections.getAsInt() < 3) {
      throw new IllegalArgumentException(
          "maxConnections must be at least 3, but is " + maxConnections.getAsInt());
    }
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
    Objects.requireNonNull(connector, "connector");
    session = new Session(connector, new Timing(length), name, maxConnections);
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
    return new Key(session, leaders, new Name(namespace, key), 0, Timing.FOREVER, Timing.FOREVER);
  }

  /**
   * Sets what {@link Key#acquire} and {@code once} do between taking a key and running the work,
   * for a framework that must bring the thread's objects up to date. Work that joins its thread's
   * ownership does not run it. Fence's module for Spring Boot sets it on each bean of this class.
   *
   * @param action replaces the earlier one; if it throws, the call fails as if the work had thrown
   */
  public void beforeWork(Runnable action) {
    session.beforeWork = Objects.requireNonNull(action, "action");
  }

  /**
   * Ends all waits and leaders, gives running work one lease to end, releases every key, and closes
   * the connections. Work that takes longer loses its key. An interrupt does not shorten this. If
   * work itself calls this, as System.exit does through a shutdown hook, it takes the whole lease.
   */
  @Override
  public void close() {
    leaders.close();
    session.close();
  }

  private static String hostName() {
    try {
      return InetAddress.getLocalHost().getHostName();
    } catch (UnknownHostException e) {
      return Objects.requireNonNullElse(System.getenv("HOSTNAME"), "java");
    }
  }

  /**
   * Makes a data source fence its calls. Inside a block, each transaction asserts the current
   * owners, and an autocommit statement gets a transaction of its own. Outside a block, calls pass
   * unchanged.
   *
   * <p>A refusal is an {@link SQLException} whose cause is {@link FenceException.Refused}. A COMMIT
   * without an answer has the SQLSTATE 08007, and may be stored. Inside a block, BEGIN, COMMIT and
   * ROLLBACK as SQL are errors, and so is {@code unwrap} in autocommit.
   *
   * @param source the application's pool, which must lead to the database that has the keys
   * @return a wrapper to use in its place. The original stays unfenced.
   */
  public static DataSource followOwner(DataSource source) {
    return JdbcProxy.follow(Objects.requireNonNull(source, "source"));
  }

  /**
   * Tells whether a data source or a connection follows the current owner. It asserts nothing.
   *
   * @param wrapper the data source or the connection
   * @return whether it comes from {@link #followOwner}, or wraps one that does
   * @throws SQLException if its {@code isWrapperFor} fails
   */
  public static boolean isFollowing(Wrapper wrapper) throws SQLException {
    return wrapper.isWrapperFor(HookedConnection.class);
  }

  /**
   * Asserts the current owners in a transaction at once, for an ORM that may flush the block's
   * changes after its end. The transaction then keeps their keys, and a job that leaves it open is
   * done only if it commits. In autocommit or outside a block, this does nothing.
   *
   * @param connection the transaction's connection
   * @return whether the connection comes from {@link #followOwner}. If not, nothing is asserted.
   * @throws SQLException if the assertion is refused or fails
   */
  public static boolean enlist(Connection connection) throws SQLException {
    if (!isFollowing(connection)) {
      return false;
    }
    connection.unwrap(HookedConnection.class).enlist();
    return true;
  }

  /**
   * Leaves a job's mark to a transaction, for a framework that runs the job's work in one. Its
   * COMMIT then carries the mark, also after SET ROLE. The job stays due if it rolls back. If the
   * work has called {@link Owner#finish}, that decides instead. This sends nothing.
   *
   * @param owner the job's owner
   * @param connection the transaction's connection
   * @return whether the connection comes from {@link #followOwner}. If not, nothing changes.
   * @throws SQLException if the connection is in autocommit, or the key is known to be lost
   * @throws FenceException if the job must stay due, as when the thread is interrupted. Roll back
   *     then.
   * @throws IllegalStateException if the owner runs no job
   */
  public static boolean finishAtCommit(Owner owner, Connection connection) throws SQLException {
    if (!isFollowing(connection)) {
      return false;
    }
    connection.unwrap(HookedConnection.class).finishAtCommit(owner.block);
    return true;
  }

  /**
   * Tells the current jobs that a framework has refused a part of their work, as Fence's module for
   * Spring Boot does for a stale entity. They stay due unless a statement succeeds afterwards.
   *
   * @param error what the work is about to get
   */
  public static void refusedWork(Throwable error) {
    CurrentBlock.jobs().forEach(job -> job.workRefused(Errors.describe(error)));
  }

  /**
   * Finds this thread's current owner.
   *
   * @return the owner of the innermost block, or nothing outside a block
   */
  public static Optional<Owner> current() {
    return CurrentBlock.all().stream().reduce((outer, inner) -> inner).map(CurrentBlock::owner);
  }

  /**
   * Runs an action with no current owner, as for VACUUM or to record a failure. A transaction that
   * has already asserted a key stays fenced.
   *
   * @param <E> what the action throws
   * @param action the action
   * @throws E if the action does
   */
  public static <E extends Throwable> void unfenced(Action<E> action) throws E {
    CurrentBlock.runWithin(List.of(), action);
  }

  /**
   * Like {@link #unfenced(Action)}, with a result.
   *
   * @param <T> the type of the result
   * @param <E> what the action throws
   * @param action the action
   * @return its result
   * @throws E if the action does
   */
  public static <T extends @Nullable Object, E extends Throwable> T unfenced(Call<T, E> action)
      throws E {
    return CurrentBlock.within(List.of(), action);
  }

  /**
   * Takes the current owners to other threads, which do not inherit them. A task's statements are
   * refused once its block has ended, so wait for it inside the block.
   *
   * @param executor what runs the tasks
   * @return an executor that runs each task with the owners of the thread that calls {@code
   *     execute}
   */
  public static Executor carry(Executor executor) {
    return CurrentBlock.carry(Objects.requireNonNull(executor, "executor"));
  }

  /**
   * Installs or upgrades the SQL edition, as a part of the connection's transaction. It is safe to
   * repeat.
   *
   * @param connection a connection of a role that may create schemas, and that the application does
   *     not use
   * @throws SQLException if the script fails, as with ZF012 in a database that has the extension
   */
  public static void install(Connection connection) throws SQLException {
    Installer.install(connection);
  }

  /**
   * Code without a result.
   *
   * @param <E> what it throws
   */
  @FunctionalInterface
  public interface Action<E extends Throwable> {
    /**
     * Runs the code.
     *
     * @throws E if it fails
     */
    void run() throws E;
  }

  /**
   * Code with a result.
   *
   * @param <T> the type of the result
   * @param <E> what it throws
   */
  @FunctionalInterface
  public interface Call<T extends @Nullable Object, E extends Throwable> {
    /**
     * Runs the code.
     *
     * @return its result
     * @throws E if it fails
     */
    T call() throws E;
  }
}

package fencedb;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/** A transaction of the application, from the first call in which an owner takes part. */
final class Transaction {
  private static final String UNKNOWN_OUTCOME = "08007";
  private static final String ENDED_EARLY = "the transaction has ended early";
  // Plain SQL cannot raise an error, so a cast fails in its place and prevents the COMMIT.
  private static final String REQUIRE_SAME =
      "SELECT CASE pg_catalog.pg_current_xact_id_if_assigned()::text WHEN ? THEN '0' ELSE '"
          + ENDED_EARLY
          + "' END::integer";
  private static final String STATUS = "SELECT 'status', pg_catalog.pg_xact_status(?::xid8)";
  private static final long PAUSE = TimeUnit.MILLISECONDS.toNanos(200);

  final List<Assertion> assertions = new CopyOnWriteArrayList<>();
  private final Connection connection;
  private @Nullable String id;
  private boolean hasSetRole;
  private volatile @Nullable Statement running;
  private volatile boolean isBusy;
  private volatile boolean isCommitting;
  private volatile long usedAt = Clock.now();

  // Keeps an abort away from the connection's next transaction.
  private final ReentrantLock ending = new ReentrantLock();
  private volatile boolean isEnded;

  Transaction(Connection connection) {
    this.connection = connection;
  }

  /** Lets a block's owner take part until the transaction ends. */
  Assertion join(Block block) throws SQLException {
    for (Assertion assertion : assertions) {
      if (assertion.hold == block.hold) {
        return assertion;
      }
    }
    Assertion assertion = new Assertion(block.hold, this);
    assertions.add(assertion);
    block.hold.add(assertion);
    block.require(); // it may have ended on another thread, without seeing this transaction
    return assertion;
  }

  void identify(@Nullable String assignedId) {
    id = id == null ? assignedId : id;
  }

  long idleFor() {
    return isBusy || isCommitting ? 0 : Clock.now() - usedAt;
  }

  void send(RoundTrip trip) throws SQLException {
    trip.send(connection);
  }

  void require() throws SQLException {
    for (Assertion assertion : assertions) {
      assertion.hold.require();
    }
  }

  @Nullable Object execute(Control control, @Nullable Statement statement, Guard.Call call)
      throws SQLException {
    assertions.forEach(one -> one.count(control.statements()));
    isBusy = true;
    try {
      switch (control.kind()) {
        case STATEMENT, SAVEPOINT, ROLE -> {
          RoundTrip trip = new RoundTrip();
          assertions.forEach(one -> one.addIfDue(trip));
          send(trip);
        }
        case ROLLBACK_TO ->
            assertions.stream()
                .filter(one -> one.isUndoneBy(control))
                .forEach(Assertion::beforeRollback);
        default -> {} // SET and LOCK go first, because an assertion takes the snapshot
      }
      running = statement;
      Object result = call.call();
      hasSetRole |= control.kind() == Control.Kind.ROLE;
      Control done = result instanceof Savepoint set ? Control.of(control.kind(), set) : control;
      assertions.forEach(one -> one.follow(done));
      return result;
    } catch (SQLException e) {
      failed(stateOf(e));
      throw explain(e);
    } finally {
      running = null;
      usedAt = Clock.now();
      isBusy = false;
    }
  }

  /** The driver's own commit would report success after a silent rollback. */
  void commit() throws SQLException {
    if (connection.isClosed()) {
      throw explain(
          error("08003", "the transaction was rolled back, because its connection broke"));
    }
    RoundTrip trip = new RoundTrip();
    if (id != null) {
      trip.add(
          REQUIRE_SAME,
          (statement, first) -> {
            statement.setString(first, id);
            return first + 1;
          },
          row -> {});
    }
    // Another role may not be allowed to call Fence. The server still checks the first assertion.
    assertions.forEach(one -> one.addToCommit(trip, !hasSetRole));
    trip.add("COMMIT", (statement, first) -> first, row -> {});
    isCommitting = true;
    try {
      send(trip);
    } catch (SQLException e) {
      throw explainCommit(e);
    }
    assertions.forEach(Assertion::committed);
  }

  private SQLException explainCommit(SQLException error) {
    SQLException explained = explain(error); // which also tells the owners of a loss
    if (isBroken(error) && !wasEvicted(explained)) {
      String message = "the outcome of the COMMIT is unknown, so it may be stored: ";
      return error(UNKNOWN_OUTCOME, message + error.getMessage(), error);
    } else if (stateOf(error).equals("25P02")) {
      String remedy = "put a savepoint around a statement that may fail";
      return error("25P02", "the transaction was rolled back after an error; " + remedy, error);
    } else if (String.valueOf(error.getMessage()).contains(ENDED_EARLY)) {
      String remedy = "end it only by commit() or rollback() of the connection that Fence follows";
      return error("2D000", ENDED_EARLY + ", and a part of it may be stored; " + remedy, error);
    }
    return explained;
  }

  /** A lost key proves nothing, because the COMMIT may have come first. The server knows. */
  private boolean wasEvicted(SQLException explained) {
    String asked = id;
    if (asked == null || !stateOf(explained).matches("ZF00[13]")) {
      return false;
    }
    Session session = assertions.get(0).hold.lease.session;
    long deadline = session.timing.callDeadline();
    try {
      // A backend sends its last error a moment before it rolls back.
      for (long end = Clock.now() + deadline; Clock.now() < end; Threads.pause(PAUSE)) {
        String status =
            session
                .calls
                .call(() -> session.calls.query(deadline, STATUS, asked))
                .values()
                .get("status");
        if (!"in progress".equals(status)) {
          return "aborted".equals(status);
        }
      }
      return false;
    } catch (FenceException e) {
      return false;
    }
  }

  SQLException explain(SQLException error) {
    SQLException explained = error;
    for (Assertion assertion : assertions) {
      explained = assertion.hold.explain(explained);
    }
    return explained;
  }

  void failed(String sqlState) {
    assertions.forEach(one -> one.failed(sqlState));
  }

  void end() {
    ending.lock();
    try {
      isEnded = true;
    } finally {
      ending.unlock();
    }
    assertions.forEach(Assertion::end);
  }

  /**
   * After a loss, cancels the running statement. If the work has not ended the transaction within a
   * quarter of the lease, aborts the connection, which frees its locks and a thread that waits.
   */
  void stop(Timing timing) {
    long grace = isCommitting ? timing.commitDeadline() : timing.lease() / 4;
    Threads.after(grace, () -> Threads.background(this::abort));
    cancel(Clock.now() + grace);
  }

  /** It repeats itself, because a cancellation that overtakes its statement has no effect. */
  private void cancel(long until) {
    Statement statement = running;
    if (statement != null) {
      Guard.attempt(statement::cancel);
    }
    if (!isEnded && Clock.now() < until) {
      Threads.after(PAUSE, () -> Threads.background(() -> cancel(until)));
    }
  }

  private void abort() {
    ending.lock();
    try {
      if (!isEnded) {
        Guard.attempt(() -> connection.abort(Runnable::run));
      }
    } finally {
      ending.unlock();
    }
  }

  static String stateOf(SQLException error) {
    return Objects.requireNonNullElse(error.getSQLState(), "");
  }

  /** HikariCP has no code for a connection that it has closed. */
  static boolean isBroken(SQLException error) {
    return stateOf(error).isEmpty() || Errors.isBroken(error);
  }

  static boolean isUnknownOutcome(@Nullable Throwable error) {
    return error != null && UNKNOWN_OUTCOME.equals(Errors.state(error));
  }

  static SQLException error(String sqlState, String message) {
    return error(sqlState, message, null);
  }

  private static SQLException error(String sqlState, String message, @Nullable Throwable cause) {
    return Hold.asSql(new FenceException(message, sqlState, cause));
  }
}

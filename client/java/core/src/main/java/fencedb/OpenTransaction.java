package fencedb;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * A transaction of the application, from the first call in which an owner takes part. It has one
 * {@link HookedTransaction} for each owner, and stops when one of them loses its key.
 */
final class OpenTransaction {
  /** A transaction is IDLE and EXECUTING by turns. It may then be COMMITTING, and is last ENDED. */
  private enum State {
    IDLE,
    EXECUTING,
    COMMITTING,
    ENDED
  }

  /** The pause before a cancellation, or a question to the server, is repeated. */
  static final long PAUSE = 200 * Timing.MILLISECOND;

  final Connection connection;

  /** Whether the hook has begun it for an autocommit statement. It has no savepoint or SET ROLE. */
  final boolean isForOneStatement;

  final List<HookedTransaction> parts = new CopyOnWriteArrayList<>();
  private @Nullable String id;
  private boolean hasSetRole;
  private volatile State state = State.IDLE;
  private volatile @Nullable Statement running;
  private volatile long usedAt = Clock.now();

  // This lock keeps an abort away from the connection's next transaction.
  private final ReentrantLock ending = new ReentrantLock();

  OpenTransaction(Connection connection, boolean isForOneStatement) {
    this.connection = connection;
    this.isForOneStatement = isForOneStatement;
  }

  /** Lets a block's owner take part until the transaction ends. */
  HookedTransaction join(CurrentBlock block) throws SQLException {
    for (HookedTransaction part : parts) {
      if (part.hold == block.hold) {
        return part;
      }
    }
    HookedTransaction part = new HookedTransaction(block.hold, this);
    parts.add(part);
    block.hold.add(part);
    block.require(); // The block may have ended on another thread, without seeing this part.
    return part;
  }

  /** The transaction's ID at its first assertion, or null before that. */
  @Nullable String id() {
    return id;
  }

  void identify(@Nullable String assignedId) {
    id = id == null ? assignedId : id;
  }

  boolean hasSetRole() {
    return hasSetRole;
  }

  boolean isIdle() {
    return state == State.IDLE;
  }

  long idleFor() {
    return isIdle() ? Clock.now() - usedAt : 0;
  }

  /** Refuses a call, without the database, if an owner that takes part has lost its key. */
  void require() throws SQLException {
    for (HookedTransaction part : parts) {
      part.hold.require();
    }
  }

  /** Begins a call. A loss cancels the statement, if the call has one. */
  void beginStatement(@Nullable Statement statement) {
    state = State.EXECUTING;
    running = statement;
  }

  /** Follows a statement that has succeeded. */
  void follow(Control control) {
    hasSetRole |= control.kind() == Control.Kind.ROLE;
    parts.forEach(part -> part.follow(control));
  }

  void endStatement() {
    running = null;
    usedAt = Clock.now();
    state = State.IDLE;
  }

  void beginCommit() {
    state = State.COMMITTING;
  }

  void end() {
    ending.lock();
    try {
      state = State.ENDED;
    } finally {
      ending.unlock();
    }
    parts.forEach(HookedTransaction::end);
  }

  /** Returns the refusal if an owner's loss has caused the error, and otherwise the error. */
  SQLException explain(SQLException error) {
    SQLException explained = error;
    for (HookedTransaction part : parts) {
      explained = part.hold.explain(explained);
    }
    return explained;
  }

  /**
   * After a loss, cancels the running statement. If the work has not ended the transaction within a
   * quarter of the lease, aborts the connection, which frees its locks and a thread that waits.
   */
  void stop(Timing timing) {
    long grace = state == State.COMMITTING ? timing.commitDeadline() : timing.lease() / 4;
    Threads.after(grace, () -> Threads.background(this::abort));
    cancel(Clock.now() + grace);
  }

  /** Cancels repeatedly, because a cancellation that overtakes its statement has no effect. */
  private void cancel(long until) {
    Statement statement = running;
    if (statement != null) {
      SqlErrors.attempt(statement::cancel);
    }
    if (state != State.ENDED && Clock.now() < until) {
      Threads.after(PAUSE, () -> Threads.background(() -> cancel(until)));
    }
  }

  private void abort() {
    ending.lock();
    try {
      if (state != State.ENDED) {
        SqlErrors.attempt(() -> connection.abort(Runnable::run));
      }
    } finally {
      ending.unlock();
    }
  }
}

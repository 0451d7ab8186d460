package fencedb;

import fencedb.FenceException.Refused;
import fencedb.Request.Schedule;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** The blocks and open transactions that use one lease. The last of them releases the key. */
final class Hold {
  private static final ThreadLocal<List<Hold>> OF_THREAD = ThreadLocal.withInitial(ArrayList::new);

  final Lease lease;
  final @Nullable Job job;
  private volatile boolean wasRefused;

  // This object's monitor guards these. No thread holds it while waiting for the database.
  private final List<OpenPart> open = new ArrayList<>();
  private int blocks = 1;
  private Runnable cancelWatch = () -> {};

  private Hold(Lease lease, @Nullable Schedule schedule) {
    this.lease = lease;
    job = schedule == null ? null : new Job(lease, schedule);
  }

  static @Nullable Lease find(Session session, Name name) {
    for (Hold hold : ofThread()) {
      if (hold.lease.session == session && hold.lease.name.equals(name)) {
        return hold.lease;
      }
    }
    return null;
  }

  static Hold enter(Lease lease, @Nullable Schedule schedule) {
    for (Hold hold : OF_THREAD.get()) {
      if (hold.lease == lease) {
        return hold.enterAgain();
      }
    }
    Hold hold = new Hold(lease, schedule);
    ofThread().add(hold);
    return hold;
  }

  private static List<Hold> ofThread() {
    List<Hold> holds = OF_THREAD.get();
    holds.removeIf(Hold::isOver);
    return holds;
  }

  /** A forgotten transaction must not keep its thread from winning the key again. */
  private boolean isOver() {
    boolean isLost = lease.loss() != null;
    synchronized (this) {
      return blocks == 0 && (open.isEmpty() || isLost);
    }
  }

  private Hold enterAgain() {
    lease.check();
    synchronized (this) {
      blocks++;
    }
    return this;
  }

  void exit() {
    leave(() -> blocks--);
  }

  synchronized void add(OpenPart part) {
    open.add(part);
  }

  void remove(OpenPart part) {
    leave(() -> open.remove(part));
  }

  synchronized List<OpenPart> openParts() {
    return List.copyOf(open);
  }

  private void leave(Runnable change) {
    synchronized (this) {
      change.run();
      watchIdleness(lease.session.timing.lease());
      if (blocks > 0 || !open.isEmpty()) {
        return;
      }
    }
    if (job != null) {
      job.end();
    }
    lease.release();
    OF_THREAD.get().remove(this);
  }

  private synchronized void watchIdleness(long delay) {
    cancelWatch.run();
    if (blocks == 0 && !open.isEmpty()) {
      cancelWatch = Threads.after(delay, () -> Threads.background(this::endIfIdle));
    }
  }

  private void endIfIdle() {
    synchronized (this) {
      long idle = open.stream().mapToLong(OpenPart::idleFor).min().orElse(0);
      if (blocks > 0 || idle < lease.session.timing.lease()) {
        watchIdleness(lease.session.timing.lease() - idle);
        return;
      }
    }
    lease.lose(
        "a transaction has been idle for a lease after its block; commit it or roll it back");
    lease.release();
  }

  /** Once the key is known to be lost, its calls fail without the database. */
  void require() throws SQLException {
    Refused loss = lease.loss();
    if (loss != null) {
      wasRefused = true;
      throw SqlErrors.asSql(Errors.copy(loss));
    }
  }

  /** Returns the refusal if the error is one or follows from the loss, and otherwise the error. */
  SQLException explain(SQLException error) {
    if (error.getCause() instanceof Refused) {
      return error;
    }
    Refused loss = lease.loss();
    Refused refusal = lease.refusedBy(error);
    if (refusal == null && SqlErrors.isBroken(error)) {
      refusal = loss != null ? loss : lease.verify(); // The usual cause is an eviction.
    } else if (refusal == null && "57014".equals(error.getSQLState())) {
      refusal = loss; // A loss cancels the running statement.
    }
    if (refusal == null) {
      return error;
    }
    wasRefused = true;
    return SqlErrors.asSql(refusal);
  }

  /** Throws a refusal that the work has swallowed, or the loss if the work has failed. */
  void throwLoss(@Nullable Throwable failure) {
    Refused loss = lease.loss();
    if (loss != null && failure != null && !(failure instanceof Refused)) {
      throw new Refused(String.valueOf(loss.getMessage()), loss.code(), failure);
    } else if (loss != null && failure == null && wasRefused) {
      throw Errors.copy(loss);
    }
  }
}

package fencedb;

import fencedb.Control.Kind;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/**
 * One owner's part in one transaction, which is whether the transaction has asserted that owner.
 */
final class HookedTransaction implements OpenPart {
  /**
   * The first statement leads from UNASSERTED to one of the others. A rollback to a savepoint that
   * is older than the assertion leads back, and so does whatever may end READ_ONLY.
   */
  private enum State {
    UNASSERTED,
    ASSERTED,
    READ_ONLY
  }

  // The server says which transaction is read-only, because the driver's flag can be wrong.
  private static final String IF_WRITABLE =
      " WHERE pg_catalog.current_setting('transaction_read_only') = 'off'";
  // The ID comes last, because the SQL edition has a short path for a transaction without one. It
  // shares a column with the empty result, because prepareThreshold=-1 can lose a second column.
  private static final String ASSERT =
      "SELECT pg_catalog.concat(fence.fence_assert("
          + Lease.ARGUMENTS
          + "), pg_catalog.pg_current_xact_id())"
          + IF_WRITABLE;

  final Hold hold;

  private final OpenTransaction transaction;
  private final Runnable stopListening;
  private final List<Object> laterSavepoints = new ArrayList<>();
  private final AssertingRole role = new AssertingRole();
  private volatile State state = State.UNASSERTED;
  private volatile boolean isEnlisted;
  private volatile boolean hasSucceeded; // A statement has.
  private boolean hasStoredMark;

  HookedTransaction(Hold hold, OpenTransaction transaction) {
    this.hold = hold;
    this.transaction = transaction;
    stopListening = hold.lease.onLoss(() -> transaction.stop(hold.lease.session.timing));
  }

  @Override
  public Stake stake() {
    if (state == State.READ_ONLY) {
      return Stake.NONE;
    } else if (!transaction.isIdle() || hold.lease.loss() != null) {
      return Stake.WRITES; // The connection is busy or about to end, so it cannot be asked.
    }
    try {
      return WriteLocks.areHeldBy(transaction.connection) || isEnlisted
          ? Stake.WRITES
          : Stake.READS;
    } catch (SQLException e) {
      return hasSucceeded ? Stake.ABORTED : Stake.NONE;
    }
  }

  @Override
  public long idleFor() {
    return transaction.idleFor();
  }

  /** Notes that a framework may hold changes that it has not sent, which a rollback would lose. */
  void enlist() {
    isEnlisted = true;
  }

  void addAssertionIfDue(RoundTrip trip) {
    if (state == State.UNASSERTED) {
      trip.add(
          ASSERT,
          hold.lease::bind,
          id -> {
            state = id == null ? State.READ_ONLY : State.ASSERTED;
            transaction.identify(id);
            laterSavepoints.clear();
            hold.lease.progress();
          });
      if (hold.job != null && !transaction.isForOneStatement) {
        role.addQuestion(trip);
      }
    }
  }

  /** Asserts again, so that safety does not depend on how well the hook has followed savepoints. */
  void addToCommit(RoundTrip trip) {
    // The new role may not be allowed to call Fence. The server still checks the first assertion.
    boolean hasOtherRole = transaction.hasSetRole() && state == State.ASSERTED;
    // In the hook's own transaction, no savepoint of the application precedes the assertion.
    if (!hasOtherRole && (!transaction.isForOneStatement || state != State.ASSERTED)) {
      trip.add(ASSERT, hold.lease::bind, id -> {});
    }
    Job job = hold.job;
    if (job != null && job.isCarriedBy(this)) {
      Runnable addMark =
          () -> trip.add(Job.FINISH + IF_WRITABLE, job::bind, row -> hasStoredMark = row != null);
      if (hasOtherRole) {
        role.addAround(trip, addMark);
      } else {
        addMark.run();
      }
    }
  }

  boolean isUndoneBy(Control control) {
    return control.kind() == Kind.ROLLBACK_TO && indexOfSavepoint(control) < 0;
  }

  private int indexOfSavepoint(Control control) {
    return laterSavepoints.lastIndexOf(control.savepoint());
  }

  /** Follows a statement that has succeeded. */
  void follow(Control control) {
    if (control.kind() != Kind.FETCH) {
      hold.lease.progress();
    }
    // A setting, or the end of a savepoint, can make a transaction writable again.
    boolean isQuery = control.kind() == Kind.STATEMENT || control.kind() == Kind.FETCH;
    if (isUndoneBy(control) || (state == State.READ_ONLY && !isQuery)) {
      state = State.UNASSERTED;
    }
    switch (control.kind()) {
      case STATEMENT -> {
        hasSucceeded = true;
        if (hold.job != null) {
          hold.job.statementSucceeded();
        }
      }
      case SAVEPOINT -> laterSavepoints.add(control.savepoint());
      case RELEASE -> forgetSavepointsFrom(Math.max(indexOfSavepoint(control), 0));
      case ROLLBACK_TO -> forgetSavepointsFrom(indexOfSavepoint(control) + 1);
      default -> {}
    }
  }

  private void forgetSavepointsFrom(int index) {
    laterSavepoints.subList(index, laterSavepoints.size()).clear();
  }

  void beforeRollback() {
    if (hold.job != null) {
      hold.job.beforeRollback(this);
    }
  }

  void committed() {
    hold.lease.progress();
    if (hold.job != null && hold.job.isCarriedBy(this)) {
      hold.job.carrierCommitted(hasStoredMark);
    }
  }

  void end() {
    stopListening.run();
    hold.remove(this);
  }
}

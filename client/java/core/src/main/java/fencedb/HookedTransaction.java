package fencedb;

import fencedb.HookedStep.Ending;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * One owner's part in one transaction, which is whether the transaction has asserted that owner.
 */
final class HookedTransaction implements OpenStep {
  /**
   * The first statement leads from UNASSERTED to one of the others. A rollback to a savepoint that
   * is older than the assertion leads back, and so does whatever may end READ_ONLY.
   */
  private enum State {
    UNASSERTED,
    ASSERTED,
    READ_ONLY
  }

  /** A savepoint after the assertion, and whether the work had changed rows before it. */
  private record Savepoint(Object name, boolean hadWritten) {}

  // The server says which transaction is read-only, because the driver's flag can be wrong.
  static final String IF_WRITABLE =
      " WHERE pg_catalog.current_setting('transaction_read_only') = 'off'";
  // The ID comes last, because the SQL edition has a short path for a transaction without one. It
  // shares a column with the empty result, because prepareThreshold=-1 can lose a second column.
  private static final String ASSERT =
      "SELECT pg_catalog.concat(fence.fence_assert("
          + Lease.ARGUMENTS
          + "), pg_catalog.pg_current_xact_id())"
          + IF_WRITABLE;

  final Hold hold;

  /** What the transaction means for the owner's job, if the owner runs one. */
  final Optional<HookedStep> step;

  private final OpenTransaction transaction;
  private final Runnable stopListening;
  private final List<Savepoint> laterSavepoints = new ArrayList<>();
  private final AssertingRole role = new AssertingRole();
  private volatile State state = State.UNASSERTED;

  HookedTransaction(Hold hold, OpenTransaction transaction) {
    this.hold = hold;
    this.transaction = transaction;
    step = Optional.ofNullable(hold.job).map(job -> new HookedStep(job, transaction.connection));
    stopListening = hold.lease.onLoss(() -> transaction.stop(hold.lease.session.timing));
  }

  @Override
  public boolean isReadOnly() {
    return state == State.READ_ONLY;
  }

  @Override
  public long idleFor() {
    return transaction.idleFor();
  }

  @Override
  public void workReturned() {
    step.ifPresent(HookedStep::workReturned);
  }

  @Override
  public JobSteps ifCommitted(JobSteps steps) {
    return step.map(one -> one.ifCommitted(steps)).orElse(steps);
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
      if (step.isPresent() && !transaction.isForOneStatement) {
        role.addQuestion(trip);
      }
    }
  }

  /** Asserts again, so that safety does not depend on how well the hook has followed savepoints. */
  void addToCommit(RoundTrip trip) {
    if (transaction.hasSetRole() && state == State.ASSERTED) {
      // That role may not be allowed to call Fence. The server still checks the first assertion.
      step.ifPresent(one -> role.addAround(trip, one::addToCommit));
    } else {
      // In the hook's own transaction, no savepoint of the application precedes the assertion.
      if (!transaction.isForOneStatement || state != State.ASSERTED) {
        trip.add(ASSERT, hold.lease::bind, id -> {});
      }
      step.ifPresent(one -> one.addToCommit(trip));
    }
  }

  boolean isUndoneBy(Control control) {
    return control.kind() == Control.Kind.ROLLBACK_TO && indexOfSavepoint(control) < 0;
  }

  private int indexOfSavepoint(Control control) {
    int at = laterSavepoints.size() - 1;
    while (at >= 0 && !laterSavepoints.get(at).name.equals(control.savepoint())) {
      at--;
    }
    return at;
  }

  /** Follows a statement that has succeeded. */
  void follow(Control control, boolean hasChangedRows) {
    if (!control.equals(Control.FETCH)) {
      hold.lease.progress();
    }
    step.ifPresent(one -> one.succeeded(hasChangedRows));
    // A setting, or the end of a savepoint, can make a transaction writable again.
    if (isUndoneBy(control) || (isReadOnly() && control.kind() != Control.Kind.STATEMENT)) {
      state = State.UNASSERTED;
    }
    switch (control.kind()) {
      case SAVEPOINT ->
          laterSavepoints.add(
              new Savepoint(control.savepoint(), step.filter(HookedStep::hasWritten).isPresent()));
      case RELEASE -> forgetSavepointsFrom(Math.max(indexOfSavepoint(control), 0));
      case ROLLBACK_TO -> {
        int at = indexOfSavepoint(control);
        step.ifPresent(
            one -> one.rolledBackToSavepoint(at >= 0 && laterSavepoints.get(at).hadWritten));
        forgetSavepointsFrom(at + 1);
      }
      default -> {}
    }
  }

  private void forgetSavepointsFrom(int index) {
    laterSavepoints.subList(index, laterSavepoints.size()).clear();
  }

  void beforeRollback(Ending ending) {
    step.ifPresent(one -> one.beforeRollback(ending, isReadOnly()));
  }

  void committed() {
    hold.lease.progress();
    step.ifPresent(HookedStep::committed);
  }

  void end() {
    stopListening.run();
    hold.remove(this);
  }
}

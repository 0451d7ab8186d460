package fencedb;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/** One owner's part in one transaction: its assertion, and what it means for the owner's job. */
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

  /** What has aborted the transaction, until a rollback to a savepoint revives it. */
  private enum Abort {
    NONE,
    VIOLATED_CONSTRAINT,
    OTHER_ERROR
  }

  // The server says which transaction is read-only, because the driver's flag can be wrong.
  private static final String IF_WRITABLE =
      " WHERE pg_catalog.current_setting('transaction_read_only') = 'off'";
  private static final String ASSERT =
      "SELECT pg_catalog.pg_current_xact_id()::text, fence.fence_assert("
          + Lease.ARGUMENTS
          + ")"
          + IF_WRITABLE;
  // Every assertion takes a transaction ID, so only the locks tell whether the application wrote.
  // A table that it has dropped has no row in pg_class.
  private static final String HOLDS_WRITE_LOCK =
      """
      EXISTS (SELECT FROM pg_catalog.pg_locks AS l
        WHERE l.pid = pg_catalog.pg_backend_pid() AND l.locktype = 'relation'
          AND l.mode NOT IN ('AccessShareLock', 'RowShareLock')
          AND NOT EXISTS (SELECT FROM pg_catalog.pg_class AS c WHERE c.oid = l.relation
            AND (c.relkind IN ('i', 'I', 'S', 't')
              OR c.relnamespace = pg_catalog.to_regnamespace('fence_internal'))))\
      """;

  final Hold hold;
  private final OpenTransaction transaction;
  private final Runnable stopListening;
  private final List<Object> laterSavepoints = new ArrayList<>();
  private volatile State state = State.UNASSERTED;
  private Abort abort = Abort.NONE;
  private volatile int failuresBefore; // The job had so many when its work last sent a statement.
  private int statements;
  private boolean isEnlisted;

  // The server answers these two with the COMMIT, or before a rollback.
  private boolean holdsWriteLock;
  private boolean carriesMark;

  HookedTransaction(Hold hold, OpenTransaction transaction) {
    this.hold = hold;
    this.transaction = transaction;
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
  public JobSteps ifCommitted(JobSteps steps) {
    return steps.withMadeUp(failuresBefore);
  }

  /** Notes that a framework may hold changes that it has not sent, which a rollback would lose. */
  void enlist() {
    isEnlisted = true;
  }

  void count(int count) {
    statements += count;
    if (hold.job != null
        && count > 0
        && CurrentBlock.all().stream().anyMatch(one -> one.hold == hold)) {
      failuresBefore = hold.job.steps().failures();
    }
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
    }
  }

  /** Asserts again, so that safety does not depend on how well the hook has followed savepoints. */
  void addToCommit(RoundTrip trip) {
    // Another role may not be allowed to call Fence. The server still checks the first assertion.
    boolean mayCallFence = !transaction.hasSetRole();
    if (mayCallFence || state != State.ASSERTED) {
      trip.add(ASSERT, hold.lease::bind, id -> {});
    }
    Job job = hold.job;
    if (job == null) {
      return;
    }
    JobSteps steps = job.steps();
    boolean mustWrite = steps.hasFailed();
    if (mustWrite) {
      askForWriteLock(trip);
    }
    if (mayCallFence
        && job.awaitsCommit()
        && JobVerdict.of(ifCommitted(steps), List.of()).isDone()) {
      String sql = Job.FINISH + IF_WRITABLE + (mustWrite ? " AND " + HOLDS_WRITE_LOCK : "");
      trip.add(sql, job::bind, row -> carriesMark = row != null);
    }
  }

  private void askForWriteLock(RoundTrip trip) {
    trip.add(
        "SELECT 1 WHERE " + HOLDS_WRITE_LOCK,
        RoundTrip.NO_PARAMETERS,
        row -> holdsWriteLock = row != null);
  }

  boolean isUndoneBy(Control control) {
    return control.kind() == Control.Kind.ROLLBACK_TO
        && !laterSavepoints.contains(control.savepoint());
  }

  /** Follows a statement that has succeeded. */
  void follow(Control control) {
    // A setting, or the end of a savepoint, can make a transaction writable again.
    if (isUndoneBy(control) || (isReadOnly() && control.kind() != Control.Kind.STATEMENT)) {
      state = State.UNASSERTED;
    }
    int at = laterSavepoints.lastIndexOf(control.savepoint());
    switch (control.kind()) {
      case SAVEPOINT -> laterSavepoints.add(control.savepoint());
      case RELEASE -> laterSavepoints.subList(Math.max(at, 0), laterSavepoints.size()).clear();
      case ROLLBACK_TO -> {
        laterSavepoints.subList(at + 1, laterSavepoints.size()).clear();
        abort = Abort.NONE;
      }
      default -> {}
    }
  }

  void failed(String sqlState) {
    boolean isViolation = abort == Abort.NONE && sqlState.startsWith("23");
    abort = isViolation ? Abort.VIOLATED_CONSTRAINT : Abort.OTHER_ERROR;
  }

  /** Tells the job what a rollback is about to lose. */
  void beforeRollback() {
    if (hold.job != null && countsAsWrite()) {
      hold.job.note(JobSteps::withFailure);
    }
  }

  private boolean countsAsWrite() {
    if (abort != Abort.NONE) {
      // The locks are gone. A lone violation is how a job finds that its row is there already.
      return abort == Abort.OTHER_ERROR || statements > 1 || isEnlisted;
    } else if (isReadOnly()) {
      return false;
    } else if (isEnlisted || hold.lease.loss() != null) {
      return true;
    }
    try {
      RoundTrip trip = new RoundTrip();
      askForWriteLock(trip);
      trip.send(transaction.connection);
      return holdsWriteLock;
    } catch (SQLException e) {
      return true;
    }
  }

  void committed() {
    hold.lease.progress();
    if (hold.job != null && holdsWriteLock) {
      hold.job.note(this::ifCommitted);
    }
    if (hold.job != null && carriesMark) {
      hold.job.marked();
    }
  }

  void end() {
    stopListening.run();
    hold.remove(this);
  }
}

package fencedb;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/** One owner's part in one transaction: its assertion, and what it means for the owner's job. */
final class Assertion {
  private enum State {
    DUE,
    MADE,
    SKIPPED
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
  private static final String WROTE =
      """
      EXISTS (SELECT FROM pg_catalog.pg_locks AS l
        WHERE l.pid = pg_catalog.pg_backend_pid() AND l.locktype = 'relation'
          AND l.mode NOT IN ('AccessShareLock', 'RowShareLock')
          AND NOT EXISTS (SELECT FROM pg_catalog.pg_class AS c WHERE c.oid = l.relation
            AND (c.relkind IN ('i', 'I', 'S', 't')
              OR c.relnamespace = pg_catalog.to_regnamespace('fence_internal'))))\
      """;

  final Hold hold;
  final Transaction transaction;
  private final Runnable stopListening;
  private final List<Object> laterSavepoints = new ArrayList<>();
  private volatile State state = State.DUE;
  private volatile int failuresBefore; // of the job, when its work last used the transaction
  private int statements;
  private boolean hasFailed;
  private boolean isViolation;
  private boolean isEnlisted;
  private boolean wrote;
  private boolean carriesMark;

  Assertion(Hold hold, Transaction transaction) {
    this.hold = hold;
    this.transaction = transaction;
    stopListening = hold.lease.onLoss(() -> transaction.stop(hold.lease.session.timing));
  }

  boolean isSkipped() {
    return state == State.SKIPPED;
  }

  boolean isAfter(int failures) {
    return failuresBefore >= failures;
  }

  /** A framework may hold changes that it has not yet sent, and a rollback would lose them. */
  void enlist() {
    isEnlisted = true;
  }

  void count(int count) {
    statements += count;
    if (hold.job != null
        && count > 0
        && Block.current().stream().anyMatch(one -> one.hold == hold)) {
      failuresBefore = hold.job.failures();
    }
  }

  void addIfDue(RoundTrip trip) {
    if (state == State.DUE) {
      trip.add(
          ASSERT,
          hold.lease::bind,
          id -> {
            state = id == null ? State.SKIPPED : State.MADE;
            transaction.identify(id);
            laterSavepoints.clear();
            hold.lease.progress();
          });
    }
  }

  /** Asserts again, so that safety does not depend on how well the hook has followed savepoints. */
  void addToCommit(RoundTrip trip, boolean mayCallFence) {
    if (mayCallFence || state != State.MADE) {
      trip.add(ASSERT, hold.lease::bind, id -> {});
    }
    Job job = hold.job;
    if (job == null) {
      return;
    }
    boolean mustWrite = job.hasFailed();
    if (mustWrite) {
      askWhetherItWrote(trip);
    }
    if (mayCallFence && job.awaitsMark() && (!mustWrite || isAfter(job.failures()))) {
      String sql = Job.FINISH + IF_WRITABLE + (mustWrite ? " AND " + WROTE : "");
      trip.add(sql, job::bind, row -> carriesMark = row != null);
    }
  }

  private void askWhetherItWrote(RoundTrip trip) {
    trip.add("SELECT 1 WHERE " + WROTE, (statement, first) -> first, row -> wrote = row != null);
  }

  boolean isUndoneBy(Control control) {
    return control.kind() == Control.Kind.ROLLBACK_TO
        && !laterSavepoints.contains(control.savepoint());
  }

  /** Follows a statement that has succeeded. */
  void follow(Control control) {
    // A setting, or the end of a savepoint, can make a transaction writable again.
    if (isUndoneBy(control) || (isSkipped() && control.kind() != Control.Kind.STATEMENT)) {
      state = State.DUE;
    }
    int at = laterSavepoints.lastIndexOf(control.savepoint());
    switch (control.kind()) {
      case SAVEPOINT -> laterSavepoints.add(control.savepoint());
      case RELEASE -> laterSavepoints.subList(Math.max(at, 0), laterSavepoints.size()).clear();
      case ROLLBACK_TO -> {
        laterSavepoints.subList(at + 1, laterSavepoints.size()).clear();
        hasFailed = false;
      }
      default -> {}
    }
  }

  void failed(String sqlState) {
    isViolation = !hasFailed && sqlState.startsWith("23");
    hasFailed = true;
  }

  /** Tells the job what a rollback is about to lose. */
  void beforeRollback() {
    if (hold.job != null && countsAsWrite()) {
      hold.job.fail();
    }
  }

  private boolean countsAsWrite() {
    if (hasFailed) {
      // The locks are gone. A lone violation is how a job finds that its row is there already.
      return !isViolation || statements > 1 || isEnlisted;
    } else if (isSkipped()) {
      return false;
    } else if (isEnlisted || hold.lease.loss() != null) {
      return true;
    }
    try {
      RoundTrip trip = new RoundTrip();
      askWhetherItWrote(trip);
      transaction.send(trip);
      return wrote;
    } catch (SQLException e) {
      return true;
    }
  }

  void committed() {
    hold.lease.progress();
    if (hold.job != null && wrote) {
      hold.job.makeUp(failuresBefore);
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

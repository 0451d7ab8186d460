package fencedb;

import fencedb.JobSteps.Finish;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.UnaryOperator;

/** One run of a job. It keeps the run's steps, and marks the run if {@link JobVerdict} allows. */
final class Job {
  private enum State {
    WORKING,
    /** The work has returned, and has left a transaction open. */
    AWAITS_COMMIT,
    MARKED,
    ENDED
  }

  static final String FINISH = "SELECT fence.fence_finish(" + Lease.ARGUMENTS + ", ?)";

  private final Lease lease;
  private final AtomicReference<JobSteps> steps = new AtomicReference<>(JobSteps.NONE);
  private volatile State state = State.WORKING;

  Job(Lease lease) {
    this.lease = lease;
  }

  JobSteps steps() {
    return steps.get();
  }

  void note(UnaryOperator<JobSteps> change) {
    steps.updateAndGet(change);
  }

  /** Sets the parameters of {@link #FINISH}, and returns the next index. */
  int bind(PreparedStatement statement, int first) throws SQLException {
    int next = lease.bind(statement, first);
    statement.setString(next, lease.run);
    return next + 1;
  }

  void finish(Connection connection) throws SQLException {
    note(before -> before.with(Finish.CALLED));
    if (connection.getAutoCommit()) {
      throw SqlErrors.error("25P01", "finish needs the transaction that holds the job's writes");
    }
    try (PreparedStatement statement = connection.prepareStatement(FINISH)) {
      bind(statement, 1);
      statement.execute();
    }
  }

  boolean isFinishedByWork() {
    return steps().finish() == Finish.CALLED && isMarkedInDatabase();
  }

  /** With the step "failed", fence_finish only reads the mark. */
  private boolean isMarkedInDatabase() {
    return lease.finish("failed");
  }

  /** Marks the run, leaves that to the transaction which outlasts the work, or throws. */
  void workReturned(List<OpenStep> open) {
    JobVerdict verdict =
        JobVerdict.of(steps(), open.stream().filter(one -> !one.isReadOnly()).toList());
    if (verdict == JobVerdict.AWAITS_COMMIT) {
      state = State.AWAITS_COMMIT;
    } else {
      mark(verdict);
    }
  }

  boolean awaitsCommit() {
    return state == State.AWAITS_COMMIT;
  }

  /** Notes that a COMMIT has stored the mark. */
  void marked() {
    state = State.MARKED;
  }

  /**
   * Ends the run, after its block and its last transaction. This only logs, because the job's
   * caller has gone, and an exception would misreport the transaction's own outcome.
   */
  void end() {
    JobVerdict verdict = JobVerdict.of(steps(), List.of());
    try {
      // A COMMIT that got no answer may have stored the mark.
      if (awaitsCommit() && (verdict.isDone() || !isMarkedInDatabase())) {
        mark(verdict);
      }
    } catch (FenceException e) {
      lease.session.log.warn("not-done", "has not marked a run: " + e.getMessage());
    }
    state = State.ENDED;
  }

  private void mark(JobVerdict verdict) {
    lease.check();
    if (!verdict.isDone()) {
      throw new FenceException(
          "the job " + lease.name + " is not done and stays due, because " + verdict.reason,
          null,
          null);
    }
    lease.finish("");
    marked();
  }
}

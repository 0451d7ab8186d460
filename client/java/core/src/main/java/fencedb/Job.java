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

  final Lease lease;
  private final String description;
  private final AtomicReference<JobSteps> steps = new AtomicReference<>(JobSteps.NONE);
  private volatile State state = State.WORKING;

  Job(Lease lease, Request.Schedule schedule) {
    this.lease = lease;
    description = schedule.describe(lease.name);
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
    requireTransaction(connection);
    try (PreparedStatement statement = connection.prepareStatement(FINISH)) {
      bind(statement, 1);
      statement.execute();
    }
  }

  static void requireTransaction(Connection connection) throws SQLException {
    if (connection.getAutoCommit()) {
      throw SqlErrors.error("25P01", "finish needs the transaction that holds the job's writes");
    }
  }

  /**
   * Whether the run is marked by the transaction that the work has chosen. It may ask the server.
   */
  boolean isFinishedByWork() {
    return steps().finish() != Finish.NONE && isMarkedInDatabase();
  }

  /** With the step "failed", fence_finish only reads the mark. */
  private boolean isMarkedInDatabase() {
    return lease.finish("failed");
  }

  /** Marks the run, leaves that to the transaction which outlasts the work, or throws. */
  void workReturned(List<OpenStep> open) {
    requireUninterrupted();
    open.forEach(OpenStep::workReturned);
    JobVerdict verdict =
        JobVerdict.of(steps(), open.stream().filter(one -> !one.isReadOnly()).toList());
    if (verdict == JobVerdict.AWAITS_COMMIT) {
      state = State.AWAITS_COMMIT;
    } else {
      mark(verdict);
    }
  }

  /** Call when the work returns. A transaction that the work has chosen decides regardless. */
  void requireUninterrupted() {
    if (steps().finish() == Finish.NONE && Thread.currentThread().isInterrupted()) {
      throw notDone(JobVerdict.INTERRUPTED);
    }
  }

  boolean isMarked() {
    return state == State.MARKED;
  }

  boolean awaitsCommit() {
    return state == State.AWAITS_COMMIT;
  }

  /** Notes that a COMMIT has stored the mark. */
  void marked() {
    state = State.MARKED;
  }

  /** Marks the run after its own transaction, which was read-only and could not store the mark. */
  void markEarly() {
    try {
      mark(JobVerdict.of(steps()));
    } catch (FenceException e) {
      // The COMMIT has succeeded, so it must not throw. The end of the work decides again.
    }
  }

  /**
   * Ends the run, after its block and its last transaction. This only logs, because the job's
   * caller may have gone, and an exception would misreport the transaction's own outcome.
   */
  void end() {
    JobVerdict verdict = JobVerdict.of(steps());
    Log log = lease.session.log;
    try {
      // A COMMIT that got no answer may have stored the mark.
      if (awaitsCommit() && (verdict.isDone() || !isMarkedInDatabase())) {
        mark(verdict);
      }
    } catch (FenceException.Refused e) {
      log.warn("not-done", "cannot mark " + description + ", which stays due: " + e.getMessage());
    } catch (FenceException e) {
      log.warn("not-done", "has not marked " + description + ": " + e.getMessage());
    }
    if (isMarked() && verdict == JobVerdict.DONE_DESPITE_FAILURE) {
      log.warn(
          "done-despite-failure",
          "notes that %s is done, although %s and the hook has seen no later write commit"
              .formatted(description, failure(steps().sqlState())));
    }
    state = State.ENDED;
  }

  private static String failure(String sqlState) {
    return "a transaction " + (sqlState.isEmpty() ? "was rolled back" : "failed with " + sqlState);
  }

  private void mark(JobVerdict verdict) {
    lease.check();
    if (!verdict.isDone()) {
      throw notDone(verdict);
    }
    lease.finish("");
    marked();
  }

  private FenceException notDone(JobVerdict verdict) {
    String detail =
        verdict == JobVerdict.NO_WRITE_COMMITTED
            ? "; "
                + failure(steps().sqlState())
                + "; if the job is done all the same, call finish in a transaction that commits"
            : "";
    return new FenceException(
        "the job " + lease.name + " is not done and stays due, because " + verdict.reason + detail,
        null,
        null);
  }
}

package fencedb;

import fencedb.JobSteps.Finish;
import java.util.List;

/**
 * Whether a job whose work has returned is done, and why it is not. This is the table under "When a
 * job is done" in docs/reference/clients.md.
 */
enum JobVerdict {
  DONE(""),
  DONE_DESPITE_FAILURE(""),
  AWAITS_COMMIT(""),
  INTERRUPTED(
      "its thread is interrupted, so the work may have stopped halfway; if the job is done all the"
          + " same, call finish in a transaction that commits"),
  SEVERAL_OPEN("it has left several transactions open; end them inside the job"),
  FINISH_NOT_COMMITTED("the transaction that called finish has not committed"),
  OWN_TRANSACTION_NOT_COMMITTED(
      "its own transaction has not committed; a job that only reads needs no setRollbackOnly"),
  WRITE_ABANDONED(
      "it left a transaction that wrote open, or closed its connection, and that transaction has"
          + " not committed"),
  NO_WRITE_COMMITTED("it tried to write, and none of its writes is known to have committed");

  /** Why the job stays due. */
  final String reason;

  JobVerdict(String reason) {
    this.reason = reason;
  }

  /**
   * Decides by the job's record. It asks the server nothing.
   *
   * @param open the job's writable transactions that have not ended
   */
  static JobVerdict of(JobSteps steps, List<OpenStep> open) {
    JobVerdict done = steps.hasFailed() ? DONE_DESPITE_FAILURE : DONE;
    if (steps.finish() == Finish.COMMITTED) {
      return done;
    } else if (open.size() > 1) {
      return SEVERAL_OPEN;
    } else if (open.size() == 1) {
      JobVerdict atBest = of(open.get(0).ifCommitted(steps));
      return atBest.isDone() || steps.finish() == Finish.CALLED ? AWAITS_COMMIT : atBest;
    } else if (steps.finish() == Finish.CALLED) {
      return FINISH_NOT_COMMITTED;
    } else if (steps.finish() == Finish.AT_COMMIT) {
      return OWN_TRANSACTION_NOT_COMMITTED;
    } else if (!steps.hasFailed()) {
      return done;
    } else if (steps.hasAbandoned()) {
      return WRITE_ABANDONED;
    }
    return steps.hasWritten() ? done : NO_WRITE_COMMITTED;
  }

  /** Decides for a job that has no open transaction. */
  static JobVerdict of(JobSteps steps) {
    return of(steps, List.of());
  }

  boolean isDone() {
    return this == DONE || this == DONE_DESPITE_FAILURE;
  }
}

package fencedb;

import fencedb.JobSteps.Finish;
import java.util.List;

/** Whether a job whose work has returned is done, and why it is not. */
enum JobVerdict {
  DONE(""),
  AWAITS_COMMIT(""),
  SEVERAL_OPEN("it has left several transactions open; end them inside the job"),
  FINISH_NOT_COMMITTED("the transaction that called finish has not committed"),
  WRITE_FAILED("its last transaction that wrote is not known to have committed");

  /** Why the job stays due. */
  final String reason;

  JobVerdict(String reason) {
    this.reason = reason;
  }

  /**
   * Decides for a job that is not marked yet.
   *
   * @param open the job's writable transactions that have not ended
   */
  static JobVerdict of(JobSteps steps, List<OpenStep> open) {
    if (open.size() > 1) {
      return SEVERAL_OPEN;
    } else if (open.size() == 1) {
      JobVerdict atBest = of(open.get(0).ifCommitted(steps), List.of());
      return atBest.isDone() || steps.finish() == Finish.CALLED ? AWAITS_COMMIT : atBest;
    } else if (steps.finish() == Finish.CALLED) {
      return FINISH_NOT_COMMITTED;
    }
    return steps.hasFailed() ? WRITE_FAILED : DONE;
  }

  boolean isDone() {
    return this == DONE;
  }
}

package fencedb;

/**
 * The record of a job's transactions, from which {@link JobVerdict} decides.
 *
 * @param failures how many transactions have tried to write and have not committed
 * @param madeUp how many of the first failures were followed by a commit that held a write lock
 */
record JobSteps(Finish finish, int failures, int madeUp) {
  /** Whether the work has chosen the transaction that marks the job. */
  enum Finish {
    NONE,
    /** The work has called {@link Owner#finish}. Only the server knows whether that committed. */
    CALLED
  }

  static final JobSteps NONE = new JobSteps(Finish.NONE, 0, 0);

  boolean hasFailed() {
    return madeUp < failures;
  }

  JobSteps with(Finish chosen) {
    return new JobSteps(chosen, failures, madeUp);
  }

  JobSteps withFailure() {
    return new JobSteps(finish, failures + 1, madeUp);
  }

  /** A transaction that held a write lock has committed, after that many failures. */
  JobSteps withMadeUp(int count) {
    return new JobSteps(finish, failures, Math.max(madeUp, count));
  }
}

package fencedb;

/**
 * The record of a job's transactions, from which {@link JobVerdict} decides.
 *
 * @param hasWritten whether a transaction has committed in which the hook saw a write
 * @param failures how often a write has failed, or its transaction has not committed
 * @param lastLost the number of the last failure that was not only a read or a duplicate, or 0
 * @param lastAbandoned the number of the last failure that the work cannot have seen, or 0
 * @param madeUp how many of the first failures were followed by a commit that held a write lock
 * @param sqlState that of the last failure which had one and is not made up for, or else empty
 */
record JobSteps(
    Finish finish,
    boolean hasWritten,
    int failures,
    int lastLost,
    int lastAbandoned,
    int madeUp,
    String sqlState) {
  /** Whether the work has chosen the transaction that marks the job. */
  enum Finish {
    NONE,
    /** The work has called {@link Owner#finish}. Only the server knows whether that committed. */
    CALLED,
    /** The job has a transaction of its own, as a method with {@code @Transactional} has. */
    AT_COMMIT,
    /** That transaction has committed. */
    COMMITTED
  }

  static final JobSteps NONE = new JobSteps(Finish.NONE, false, 0, 0, 0, 0, "");

  boolean hasFailed() {
    return madeUp < failures;
  }

  boolean hasLostWrite() {
    return madeUp < lastLost;
  }

  boolean hasAbandoned() {
    return madeUp < lastAbandoned;
  }

  /** After a call of finish, nothing else marks the job. */
  JobSteps with(Finish chosen) {
    Finish next = finish == Finish.CALLED ? finish : chosen;
    return new JobSteps(next, hasWritten, failures, lastLost, lastAbandoned, madeUp, sqlState);
  }

  JobSteps withWrite() {
    return new JobSteps(finish, true, failures, lastLost, lastAbandoned, madeUp, sqlState);
  }

  /** The work has seen a write fail with that SQLSTATE, or has rolled it back without one. */
  JobSteps withFailure(String state) {
    return failed(state, failures + 1);
  }

  /** The work has seen an error abort a transaction that had only read, or found a duplicate. */
  JobSteps withAbort(String state) {
    return failed(state, lastLost);
  }

  private JobSteps failed(String state, int lost) {
    String last = state.isEmpty() && hasFailed() ? sqlState : state;
    return new JobSteps(finish, hasWritten, failures + 1, lost, lastAbandoned, madeUp, last);
  }

  /** A write is lost, because the work has closed its connection or has left it open. */
  JobSteps withAbandoned() {
    int number = failures + 1;
    return new JobSteps(finish, hasWritten, number, number, number, madeUp, "");
  }

  /** A transaction that held a write lock has committed, after that many failures. */
  JobSteps withMadeUp(int count) {
    return new JobSteps(
        finish, hasWritten, failures, lastLost, lastAbandoned, Math.max(madeUp, count), sqlState);
  }
}

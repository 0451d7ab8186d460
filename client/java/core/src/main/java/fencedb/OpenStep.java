package fencedb;

/** An owner's open transaction, as its job and its hold see it. The hook implements this. */
interface OpenStep {
  boolean isReadOnly();

  /** The time since the transaction's last statement has ended, or zero while one runs. */
  long idleFor();

  /** The best that the job's record can become if this transaction commits. */
  JobSteps ifCommitted(JobSteps steps);

  /** Notes that the transaction outlasts the job's work. */
  void workReturned();
}

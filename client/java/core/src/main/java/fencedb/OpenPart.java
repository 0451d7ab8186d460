package fencedb;

/** An owner's part in an open transaction, as its job and its hold see it. The hook provides it. */
interface OpenPart {
  /** What a job has to lose in the transaction. */
  enum Stake {
    /** The transaction is read-only, or its first statement has aborted it. */
    NONE,
    /** It has not written, but an ORM may still flush changes into it. */
    READS,
    WRITES,
    ABORTED
  }

  /** Finds the stake, for which it may ask the server. */
  Stake stake();

  /** The time since the transaction's last statement has ended, or zero while one runs. */
  long idleFor();
}

package fencedb;

import fencedb.JobSteps.Finish;
import java.sql.Connection;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/**
 * Finds out whether one transaction of a job has written, and records its end in the job's steps.
 */
final class HookedStep {
  /** How the application gives up a transaction. */
  enum Ending {
    ROLLBACK,
    /** It closes the connection, or returns it to the pool, so it may have forgotten to commit. */
    CLOSE
  }

  /**
   * The error that has aborted the transaction.
   *
   * @param isRepeated whether a further statement has failed since
   * @param isSeenByWork whether it came while the job's work ran, and nothing has succeeded since
   */
  private record Abort(String sqlState, boolean isRepeated, boolean isSeenByWork) {}

  // Every assertion takes a transaction ID, so only the locks tell whether the application wrote.
  // A table that it has dropped has no row in pg_class.
  private static final String HOLDS_WRITE_LOCK =
      """
      EXISTS (SELECT FROM pg_catalog.pg_locks AS l
        WHERE l.pid = pg_catalog.pg_backend_pid() AND l.locktype = 'relation'
          AND l.mode NOT IN ('AccessShareLock', 'RowShareLock', 'SIReadLock')
          AND NOT EXISTS (SELECT FROM pg_catalog.pg_class AS c WHERE c.oid = l.relation
            AND (c.relkind IN ('i', 'I', 'S', 't')
              OR c.relnamespace = pg_catalog.to_regnamespace('fence_internal'))))\
      """;

  private static final String ASK_FOR_WRITE_LOCK = "SELECT 1 WHERE " + HOLDS_WRITE_LOCK;
  // A job finds out by these, of a unique or an exclusion constraint, that its row exists.
  private static final Set<String> DUPLICATES = Set.of("23505", "23P01");

  private final Job job;
  private final Connection connection;
  private int statements;
  private int possibleWrites; // These statements are not known to be reads.
  private @Nullable Abort abort;
  private boolean isEnlisted;
  private volatile boolean hasFailedWrite;
  private volatile boolean isJobsOwn;
  // The work has changed rows, and no rollback to a savepoint has undone that.
  private volatile boolean hasWritten;
  // Only the locks can tell what a statement of the work has done.
  private volatile boolean mayHideWrite;
  // This was the job's record when its work last sent a statement here, or saw a write fail.
  private volatile JobSteps before = JobSteps.NONE;

  // The server answers these two with the COMMIT.
  private boolean holdsWriteLock;
  private boolean carriesMark;

  HookedStep(Job job, Connection connection) {
    this.job = job;
    this.connection = connection;
  }

  boolean hasWritten() {
    return hasWritten;
  }

  /** Notes that a framework may hold changes that it has not sent, which a rollback would lose. */
  void enlist() {
    isEnlisted = true;
  }

  /** Leaves the job's mark to this transaction's commit. */
  void finishAtCommit() {
    isJobsOwn = true;
    job.note(steps -> steps.with(Finish.AT_COMMIT));
  }

  /** Counts statements that are about to be sent. */
  void count(Control control) {
    int count = control.statements();
    if (count == 0) {
      return;
    }
    // Once a write is known, no verdict depends on the text.
    boolean isHidden = !hasWritten && !job.steps().hasWritten() && control.mayHideWrite();
    statements += count;
    possibleWrites += hasWritten || isHidden || control.isChange().contains(true) ? count : 0;
    if (isUsedByWork()) {
      before = job.steps();
      mayHideWrite = mayHideWrite || isHidden;
    }
  }

  void succeeded(boolean hasChangedRows) {
    hasWritten = hasWritten || (hasChangedRows && isUsedByWork());
    // With the driver's autosave, a transaction goes on after an error.
    abort = abort == null ? null : new Abort(abort.sqlState, abort.isRepeated, false);
  }

  /** What the job's caller sends in the same transaction does not count for the job. */
  private boolean isUsedByWork() {
    return CurrentBlock.all().stream().anyMatch(block -> job.equals(block.hold.job));
  }

  /** A failed write is recorded at once, because a savepoint may let its transaction go on. */
  void failed(String sqlState, boolean isWrite) {
    Abort first = abort;
    boolean isWorking = !job.awaitsCommit();
    Abort error =
        first == null
            ? new Abort(sqlState, false, isWorking)
            : new Abort(first.sqlState, true, first.isSeenByWork || isWorking);
    abort = error;
    if (isWorking && !DUPLICATES.contains(sqlState) && (isWrite || isOfWrite(sqlState))) {
      job.note(steps -> steps.withFailure(error.sqlState));
      before = job.steps();
      hasFailedWrite = true;
    }
  }

  /** Only a write violates a constraint, or fails because its transaction is read-only. */
  private static boolean isOfWrite(String sqlState) {
    return sqlState.startsWith("23") || sqlState.equals("25006");
  }

  /** Asks now, because at the COMMIT a write of the job's caller would hold a lock too. */
  void workReturned() {
    boolean needsLock = hasFailedWrite || (mayHideWrite && job.steps().hasFailed());
    if (needsLock && !hasWritten && !mayHoldWriteLock()) {
      before = JobSteps.NONE;
      mayHideWrite = false;
    }
  }

  void rolledBackToSavepoint(boolean hadWritten) {
    hasWritten = hadWritten;
    abort = null;
  }

  /** The best that the job's record can become if this transaction commits. */
  JobSteps ifCommitted(JobSteps steps) {
    return afterCommit(steps, true);
  }

  private JobSteps afterCommit(JobSteps steps, boolean withWriteLock) {
    JobSteps after = hasWritten || (mayHideWrite && withWriteLock) ? steps.withWrite() : steps;
    after = hasWritten || withWriteLock ? after.withMadeUp(before.failures()) : after;
    boolean hasOnlyFailed = after.hasLostWrite() && !after.hasWritten() && !withWriteLock;
    return isJobsOwn ? after.with(hasOnlyFailed ? Finish.NONE : Finish.COMMITTED) : after;
  }

  /** Adds the job's statements, with the mark if this COMMIT is what makes the job done. */
  void addToCommit(RoundTrip trip) {
    JobSteps steps = job.steps();
    if ((steps.hasFailed() || (mayHideWrite && !steps.hasWritten())) && !hasWritten) {
      trip.add(ASK_FOR_WRITE_LOCK, RoundTrip.NO_PARAMETERS, row -> holdsWriteLock = row != null);
    }
    if ((isJobsOwn || job.awaitsCommit()) && JobVerdict.of(ifCommitted(steps)).isDone()) {
      boolean needsLock = !JobVerdict.of(afterCommit(steps, false)).isDone();
      String sql =
          Job.FINISH
              + HookedTransaction.IF_WRITABLE
              + (needsLock ? " AND " + HOLDS_WRITE_LOCK : "");
      trip.add(sql, job::bind, row -> carriesMark = row != null);
    }
  }

  void committed() {
    job.note(steps -> afterCommit(steps, holdsWriteLock));
    if (carriesMark) {
      job.marked();
    } else if (isJobsOwn) {
      job.markEarly();
    }
  }

  /**
   * Tells the job what a rollback is about to lose.
   *
   * @param isReadOnly whether the server has said that the transaction cannot write
   */
  void beforeRollback(Ending ending, boolean isReadOnly) {
    Abort error = abort;
    boolean isSeenByWork =
        (error != null && error.isSeenByWork) || (ending == Ending.ROLLBACK && !job.awaitsCommit());
    // Once the job has written, a rollback that its work has seen cannot change the verdict.
    boolean mustAsk = !(isSeenByWork && job.steps().hasWritten());
    boolean losesWrite =
        error != null
            ? countsAsWrite(error)
            : !isReadOnly && (hasWritten || isEnlisted || (mustAsk && mayHoldWriteLock()));
    if (losesWrite && isSeenByWork && error != null && hasLostNothing(error, isReadOnly)) {
      job.note(steps -> steps.withAbort(error.sqlState));
    } else if (losesWrite) {
      String sqlState = error == null ? "" : error.sqlState;
      job.note(isSeenByWork ? steps -> steps.withFailure(sqlState) : JobSteps::withAbandoned);
    }
  }

  /**
   * An aborted transaction has no locks left to ask for. It counts as a write, unless its only
   * statement has found a duplicate.
   */
  private boolean countsAsWrite(Abort error) {
    return !DUPLICATES.contains(error.sqlState) || error.isRepeated || statements > 1 || isEnlisted;
  }

  /** Such a failure keeps a job due only if the job has no transaction of its own that commits. */
  private boolean hasLostNothing(Abort error, boolean isReadOnly) {
    int duplicates = DUPLICATES.contains(error.sqlState) ? 1 : 0;
    return isReadOnly || (!isEnlisted && possibleWrites <= duplicates);
  }

  /** Asks the server, unless the key is lost, in which case the connection may be about to end. */
  private boolean mayHoldWriteLock() {
    var holds = new AtomicBoolean(true);
    if (job.lease.loss() == null) {
      RoundTrip trip = new RoundTrip();
      trip.add(ASK_FOR_WRITE_LOCK, RoundTrip.NO_PARAMETERS, row -> holds.set(row != null));
      SqlErrors.attempt(() -> trip.send(connection));
    }
    return holds.get();
  }
}

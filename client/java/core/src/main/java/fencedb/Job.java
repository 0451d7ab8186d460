package fencedb;

import static java.util.stream.Collectors.groupingBy;

import fencedb.OpenPart.Stake;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/** One run of a job, which follows "When a job is done" in docs/reference/clients.md. */
final class Job {
  private enum State {
    WORKING,
    /** The work has returned, and has left a transaction open. */
    AWAITS_COMMIT,
    MARKED,
    ENDED
  }

  /** What makes the run done. */
  private enum Decider {
    /** The return of the work is enough. */
    RETURN,
    /** The work has called {@link Owner#finish}. Only the server knows whether that committed. */
    FINISH,
    /** The carrier must commit. It is the job's own transaction, or was left open after a write. */
    COMMIT,
    /** The carrier was left open after reads. It must commit only if it goes on to write. */
    COMMIT_IF_WRITTEN
  }

  static final String FINISH = "SELECT fence.fence_finish(" + Lease.ARGUMENTS + ", ?)";

  // A job finds out by these, of a unique or an exclusion constraint, that its row exists.
  private static final Set<String> DUPLICATES = Set.of("23505", "23P01");

  private final Lease lease;
  private final String description;
  private volatile State state = State.WORKING;
  private volatile Decider decider = Decider.RETURN;
  private volatile @Nullable OpenPart carrier; // Its COMMIT takes the mark along.
  private volatile @Nullable String lastFailure; // This is a SQLSTATE.
  private volatile @Nullable String refusedStatement;
  private volatile @Nullable String refusedWork;

  Job(Lease lease, Request.Schedule schedule) {
    this.lease = lease;
    description = schedule.describe(lease.name);
  }

  void statementFailed(String sqlState) {
    if (!sqlState.isEmpty() && !DUPLICATES.contains(sqlState)) {
      lastFailure = sqlState;
    }
  }

  /** Notes the error of a statement that would have run without the hook. */
  void statementRefused(String error) {
    refusedStatement = error;
  }

  /** Notes an error from which the work can recover, as by loading an entity again. */
  void workRefused(String error) {
    refusedWork = error;
  }

  void statementSucceeded() {
    refusedWork = null;
  }

  /** Sets the parameters of {@link #FINISH}, and returns the next index. */
  int bind(PreparedStatement statement, int first) throws SQLException {
    int next = lease.bind(statement, first);
    statement.setString(next, lease.run);
    return next + 1;
  }

  /** Call this before all that can fail, or a failed call of finish would make the job done. */
  void expectFinish() {
    decide(Decider.FINISH, null);
  }

  void finish(Connection connection) throws SQLException {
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

  /** Leaves the mark to the job's own transaction, or throws if the job must stay due. */
  void finishAtCommit(OpenPart own) {
    if (decider != Decider.FINISH) {
      requireCompleteWork();
      decide(Decider.COMMIT, own);
    }
  }

  private void decide(Decider chosen, @Nullable OpenPart part) {
    carrier = part;
    decider = chosen;
  }

  /** Asks whether the deciding transaction has committed, as it may have without an answer. */
  boolean isMarkedByTransaction() {
    // With this word, fence_finish only reads the mark.
    boolean isStored = decider != Decider.RETURN && lease.finish("failed");
    if (isStored) {
      state = State.MARKED;
    }
    return isStored;
  }

  /** Marks the run, leaves that to a transaction which outlasts the work, or throws. */
  void workReturned(List<OpenPart> open) {
    lease.check();
    Map<Stake, List<OpenPart>> stakes = open.stream().collect(groupingBy(OpenPart::stake));
    List<OpenPart> readers = stakes.getOrDefault(Stake.READS, List.of());
    List<OpenPart> writers = stakes.getOrDefault(Stake.WRITES, List.of());
    if (decider == Decider.RETURN) {
      requireCompleteWork();
      if (stakes.containsKey(Stake.ABORTED)) {
        throw notDone("it has left an aborted transaction open; roll that back inside the job");
      } else if (writers.size() > 1) {
        throw notDone("it has left several transactions open; end them inside the job");
      } else if (writers.size() == 1) {
        decide(Decider.COMMIT, writers.getFirst());
      } else if (readers.size() == 1) {
        decide(Decider.COMMIT_IF_WRITTEN, readers.getFirst());
      } else {
        mark();
        return;
      }
    } else if (decider == Decider.FINISH && readers.isEmpty() && writers.isEmpty()) {
      throw notDone("no transaction that called finish has committed; let its error leave the job");
    } else if (decider == Decider.COMMIT && carrier == null) {
      throw notDone(
          "its own transaction has not committed; a job that only reads needs no setRollbackOnly");
    }
    state = State.AWAITS_COMMIT;
  }

  private void requireCompleteWork() {
    if (Thread.currentThread().isInterrupted()) {
      throw notDone(
          "its thread is interrupted, so the work may have stopped halfway; if the job is done all"
              + " the same, call finish in a transaction that commits");
    } else if (refusedStatement != null) {
      throw notDone(
          "it has caught an error that only the hook has caused ("
              + refusedStatement
              + "); run that statement in Fence.unfenced");
    } else if (refusedWork != null) {
      throw notDone(
          "no statement has succeeded since Fence refused a part of its work ("
              + refusedWork
              + "); repeat that part with fresh objects");
    }
  }

  boolean isMarked() {
    return state == State.MARKED;
  }

  boolean isCarriedBy(OpenPart part) {
    return part.equals(carrier);
  }

  /** Follows the carrier's COMMIT. If that was read-only, the mark is stored just after it. */
  void carrierCommitted(boolean withMark) {
    decide(Decider.RETURN, null);
    try {
      if (!withMark) {
        mark();
      }
      state = State.MARKED;
    } catch (FenceException e) {
      // The COMMIT has succeeded, so it must not throw. The end of the run tries again.
    }
  }

  /** Call this before a rollback undoes all that the job has done in a transaction. */
  void beforeRollback(OpenPart part) {
    if (isCarriedBy(part)) {
      boolean losesNothing = decider == Decider.COMMIT_IF_WRITTEN && part.stake() == Stake.READS;
      decide(losesNothing ? Decider.RETURN : Decider.COMMIT, null);
    }
  }

  /**
   * Ends the run, after its block and its last transaction. This only logs, because the job's
   * caller may have gone, and an exception would misreport the transaction's own outcome.
   */
  void end() {
    Log log = lease.session.log;
    try {
      if (state == State.AWAITS_COMMIT && decider == Decider.RETURN) {
        mark();
      } else if (state == State.AWAITS_COMMIT && !isMarkedByTransaction()) {
        log.warn(
            "not-done",
            "notes that " + description + " stays due, because its transaction has not committed");
      }
    } catch (FenceException.Refused e) {
      log.warn("not-done", "cannot mark " + description + ", which stays due: " + e.getMessage());
    } catch (FenceException e) {
      log.warn("not-done", "has not marked " + description + ": " + e.getMessage());
    }
    if (isMarked() && decider != Decider.FINISH && lastFailure != null) {
      log.warn(
          "done-despite-failure",
          "notes that %s is done, although a statement failed with %s"
                  .formatted(description, lastFailure)
              + "; to have a run repeated, let the error leave the work");
    }
    state = State.ENDED;
  }

  private void mark() {
    lease.check();
    lease.finish("");
    state = State.MARKED;
  }

  private FenceException notDone(String reason) {
    return new FenceException(description + " is not done, because " + reason, null, null);
  }
}

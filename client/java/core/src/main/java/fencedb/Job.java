package fencedb;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;

/** Decides whether a job's run is done. The hook sees each commit, so it needs no steps. */
final class Job {
  static final String FINISH = "SELECT fence.fence_finish(" + Lease.ARGUMENTS + ", ?)";

  private final Lease lease;
  // How many transactions that wrote have failed, and for how many a later commit has made up.
  private final AtomicInteger failures = new AtomicInteger();
  private final AtomicInteger madeUp = new AtomicInteger();
  private volatile boolean finishCalled;
  private volatile boolean isPending; // the work has ended normally, but a transaction is open

  Job(Lease lease) {
    this.lease = lease;
  }

  int failures() {
    return failures.get();
  }

  void fail() {
    failures.incrementAndGet();
  }

  boolean hasFailed() {
    return madeUp.get() < failures.get();
  }

  /** A transaction has written and committed, after that many failures. */
  void makeUp(int count) {
    madeUp.accumulateAndGet(count, Math::max);
  }

  int bind(PreparedStatement statement, int first) throws SQLException {
    int next = lease.bind(statement, first);
    statement.setString(next, lease.run);
    return next + 1;
  }

  void finish(Connection connection) throws SQLException {
    finishCalled = true;
    if (connection.getAutoCommit()) {
      throw Transaction.error("25P01", "finish needs the transaction that holds the job's writes");
    }
    try (PreparedStatement statement = connection.prepareStatement(FINISH)) {
      bind(statement, 1);
      statement.execute();
    }
  }

  boolean isFinishedByWork() {
    return finishCalled && isMarked();
  }

  /** With the step "failed", fence_finish marks nothing. */
  private boolean isMarked() {
    return lease.finish("failed");
  }

  /** Marks the run, leaves that to the transaction which outlasts the work, or throws. */
  void workEnded(List<Assertion> open) {
    List<Assertion> writable = open.stream().filter(one -> !one.isSkipped()).toList();
    if (writable.isEmpty()) {
      mark();
    } else if (writable.size() > 1) {
      throw staysDue("it has left several transactions open; end them inside the job");
    } else if (!finishCalled && hasFailed() && !writable.get(0).isAfter(failures())) {
      throw staysDue("its last write was rolled back");
    } else {
      isPending = true;
    }
  }

  /** Whether the next commit should carry the mark. */
  boolean awaitsMark() {
    return isPending && !finishCalled;
  }

  void marked() {
    isPending = false;
  }

  /** The job's caller has gone, and an exception would misreport the transaction's own outcome. */
  void transactionsEnded() {
    try {
      // A COMMIT without an answer may have stored the mark.
      if (isPending && !((finishCalled || hasFailed()) && isMarked())) {
        mark();
      }
    } catch (FenceException e) {
      lease.session.log.warn("not-done", "has not marked a run: " + e.getMessage());
    }
    isPending = false;
  }

  private void mark() {
    lease.check();
    if (finishCalled) {
      throw staysDue("the transaction that called finish has not committed");
    } else if (hasFailed()) {
      throw staysDue("its last transaction that wrote is not known to have committed");
    }
    lease.finish("");
  }

  private FenceException staysDue(String why) {
    return new FenceException(
        "the job " + lease.name + " is not done and stays due, because " + why, null, null);
  }
}

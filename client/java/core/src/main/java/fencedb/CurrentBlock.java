package fencedb;

import fencedb.FenceException.Refused;
import fencedb.Request.Schedule;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/** The code in which an owner is current, and the error that it throws. */
final class CurrentBlock {
  /**
   * A thread leaves its own block when that ends. A block that was carried to it stays current, so
   * that a task which outlives the block is refused instead of unfenced.
   */
  private record Entry(CurrentBlock block, boolean isCarried) {}

  // This is not inheritable, because a pool's thread would keep its first owner for ever.
  private static final ThreadLocal<List<Entry>> ENTRIES = ThreadLocal.withInitial(List::of);

  final Hold hold;
  private final @Nullable Job job;
  private final List<Hold> enclosing =
      all().stream().filter(block -> !block.isEnded()).map(block -> block.hold).toList();
  private final AtomicBoolean ended = new AtomicBoolean();
  private final Owner owner = new Owner(this);
  // A call of the work was refused with this, because an enclosing block had ended.
  private volatile @Nullable Refused outlived;

  private CurrentBlock(Hold hold, @Nullable Job job) {
    this.hold = hold;
    this.job = job;
  }

  /**
   * Makes the lease's owner current on this thread, until {@link #exit}. Only a job has a schedule.
   */
  static CurrentBlock enter(Lease lease, @Nullable Schedule schedule) {
    Hold hold = Hold.enter(lease, schedule);
    CurrentBlock block = new CurrentBlock(hold, schedule == null ? null : hold.job);
    List<Entry> entries = new ArrayList<>(ENTRIES.get());
    entries.add(new Entry(block, false));
    ENTRIES.set(entries);
    return block;
  }

  /** The lease that this thread has already, by a block or by a transaction that outlasts one. */
  static @Nullable Lease held(Session session, Name name) {
    return Hold.find(session, name);
  }

  /** The current blocks, from the outermost. A key's innermost block replaces its ended ones. */
  static List<CurrentBlock> all() {
    List<Entry> entries = ENTRIES.get();
    if (entries.isEmpty()) {
      return List.of();
    }
    List<CurrentBlock> blocks = new ArrayList<>();
    for (Entry entry : entries) {
      if (entry.isCarried || !entry.block.isEnded()) {
        blocks.removeIf(one -> one.isEnded() && one.lease().name.equals(entry.block.lease().name));
        blocks.add(entry.block);
      }
    }
    return List.copyOf(blocks);
  }

  /** The jobs of the current blocks. */
  static List<Job> jobs() {
    return all().stream().map(block -> block.hold.job).filter(Objects::nonNull).toList();
  }

  /** Calls an action with these blocks current, and no others. */
  static <T extends @Nullable Object, E extends Throwable> T within(
      List<CurrentBlock> blocks, Fence.Call<T, E> action) throws E {
    List<Entry> before = ENTRIES.get();
    ENTRIES.set(blocks.stream().map(block -> new Entry(block, true)).toList());
    try {
      return action.call();
    } finally {
      ENTRIES.set(before);
    }
  }

  static <E extends Throwable> void runWithin(List<CurrentBlock> blocks, Fence.Action<E> action)
      throws E {
    within(
        blocks,
        () -> {
          action.run();
          return true;
        });
  }

  static Executor carry(Executor executor) {
    return task -> {
      List<CurrentBlock> blocks = all();
      executor.execute(() -> runWithin(blocks, task::run));
    };
  }

  Owner owner() {
    return owner;
  }

  Lease lease() {
    return hold.lease;
  }

  boolean isEnded() {
    return ended.get();
  }

  /** Refuses a call of the work, without the database, if it can no longer commit. */
  void require() throws SQLException {
    if (isEnded()) {
      String message =
          "this task has outlived the block that owned "
              + lease().name
              + "; wait for it inside the block, or start it in Fence.unfenced";
      Refused refusal = new Refused(message, "ZF003", null);
      all().stream().filter(block -> !block.isEnded()).forEach(block -> block.outlived = refusal);
      throw SqlErrors.asSql(refusal);
    }
    hold.require();
  }

  /** Returns the job that the work may finish. */
  Job job() {
    Job running = hold.job;
    if (running == null) {
      throw new IllegalStateException("finish needs a job, but " + lease().name + " has none");
    }
    return running;
  }

  void finish(Connection connection) throws SQLException {
    Job running = job();
    running.expectFinish();
    require();
    try {
      running.finish(connection);
    } catch (SQLException e) {
      throw hold.explain(e);
    }
  }

  /** Runs the work, and ends the block. */
  <E extends Throwable> void run(Work<E> work) throws E {
    try {
      work.run(owner);
    } catch (Throwable failure) {
      exit(failure);
      throw failure;
    }
    exit(null);
  }

  /**
   * Ends the block, from any thread. It throws only what must replace the work's own outcome.
   *
   * @param failure what the work has thrown
   */
  void exit(@Nullable Throwable failure) {
    if (ended.getAndSet(true)) {
      return;
    }
    ENTRIES.set(
        ENTRIES.get().stream().filter(one -> one.isCarried || !one.block.isEnded()).toList());
    try {
      if (job != null && (job.isMarked() || (failure == null && job.isMarkedByTransaction()))) {
        return; // The run counts, whatever has happened since.
      }
      // A refusal in place of an unknown outcome would invite a retry that writes twice.
      if (!(failure instanceof Error) && !SqlErrors.isUnknownOutcome(failure)) {
        hold.throwLoss(failure);
        enclosing.forEach(outer -> outer.throwLoss(failure));
        Refused refusal = outlived;
        if (refusal != null) {
          throw new Refused(String.valueOf(refusal.getMessage()), refusal.code(), failure);
        }
      }
      if (failure == null && job != null) {
        for (Hold outer : enclosing) {
          Refused loss = outer.lease.loss();
          if (loss != null) {
            throw Errors.copy(loss);
          }
        }
        job.workReturned(hold.openParts());
      }
    } finally {
      hold.exit();
    }
  }
}

package fencedb;

import fencedb.FenceException.Contended;
import fencedb.FenceException.Refused;
import fencedb.FenceException.Unavailable;
import fencedb.Request.Role;
import fencedb.Request.Schedule;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.LocalDate;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/**
 * A key, with the options for owning it. It is immutable, so threads can share it.
 *
 * <p>If a thread is interrupted before it has the key, the call throws a {@link FenceException}
 * whose cause is an {@link InterruptedException}, and the thread stays interrupted.
 */
public final class Key {
  private final Session session;
  private final Leaders leaders;
  private final Name name;
  private final long waitFor;
  private final long maxStall;
  private final long maxHold;

  Key(Session session, Leaders leaders, Name name, long waitFor, long maxStall, long maxHold) {
    this.session = session;
    this.leaders = leaders;
    this.name = name;
    this.waitFor = waitFor;
    this.maxStall = maxStall;
    this.maxHold = maxHold;
  }

  /**
   * Sets how long a call waits for the key. The default is zero, which makes one attempt. If the
   * database stops answering, a positive wait ends at most 2 seconds late.
   *
   * @param wait the limit, or {@code ChronoUnit.FOREVER.getDuration()} for none
   * @return a key with this option
   * @throws IllegalArgumentException if the wait is negative
   */
  public Key waitFor(Duration wait) {
    return new Key(session, leaders, name, Timing.nanos("waitFor", wait), maxStall, maxHold);
  }

  /**
   * Stops renewing the lease when the work shows no {@linkplain Owner#progress progress}. Without
   * this option, work that hangs keeps its key for ever.
   *
   * @param limit the longest time without progress; less than one lease counts as one lease
   * @return a key with this option
   * @throws IllegalArgumentException if the limit is negative
   */
  public Key maxStall(Duration limit) {
    long raised = Math.max(Timing.nanos("maxStall", limit), session.timing.lease());
    return new Key(session, leaders, name, waitFor, raised, maxHold);
  }

  /**
   * Stops renewing the lease after a time, whatever the work does. The key is then lost within a
   * lease. By default there is no such limit.
   *
   * @param limit the time from getting the key
   * @return a key with this option
   * @throws IllegalArgumentException if the limit is not positive
   */
  public Key maxHold(Duration limit) {
    return new Key(session, leaders, name, waitFor, maxStall, positive("maxHold", limit));
  }

  /**
   * Takes the key, runs the work on this thread, and releases the key. If this thread already owns
   * the key, the work joins that ownership and its options.
   *
   * @param <E> the work's checked exception
   * @param work what to do as the owner
   * @throws E if the work throws it
   * @throws Contended if the key is not free within the wait
   * @throws Refused if the loss of the key has failed the work or one of its calls, even a call
   *     whose error the work has caught
   * @throws Unavailable if the database cannot be used
   */
  public <E extends Throwable> void acquire(Work<E> work) throws E {
    run(null, work);
  }

  /**
   * Runs a job as {@link #acquire} does, unless this tick or a higher one is done. The job is done
   * when its work returns, whatever errors it has caught. If it throws, it stays due. A skip is
   * logged with its reason.
   *
   * @param <E> the job's checked exception
   * @param tick identifies the run, for example by its scheduled time in Unix seconds
   * @param work the job
   * @return true if the job has run, and false if it was not due
   * @throws E if the job throws it
   * @throws Contended if the job is due, but its key is not free within the wait
   * @throws FenceException as for {@link #acquire}, or if the job returns but stays due, as when
   *     its thread is interrupted
   */
  public <E extends Throwable> boolean once(long tick, Work<E> work) throws E {
    return run(new Schedule(tick, null), work);
  }

  /**
   * Runs a job as {@link #once(long, Work)} does, once for each calendar date.
   *
   * @param <E> the job's checked exception
   * @param date such as {@code LocalDate.now(zone)}. Its tick is its midnight in UTC, in Unix
   *     seconds.
   * @param work the job
   * @return true if the job has run, and false if this date or a later one is done
   * @throws E if the job throws it
   * @throws FenceException as for {@link #once(long, Work)}
   */
  public <E extends Throwable> boolean once(LocalDate date, Work<E> work) throws E {
    return once(date, Duration.ZERO, work);
  }

  /**
   * Runs a job unless its tick is done or it has run too recently. Use this while a key moves from
   * an interval to a tick, so that replicas which know only the interval see the run too.
   *
   * @param <E> the job's checked exception
   * @param tick as for {@link #once(long, Work)}
   * @param minInterval as for {@link #once(Duration, Work)}, or zero for none
   * @param work the job
   * @return true if the job has run, and false if it was not due
   * @throws E if the job throws it
   * @throws FenceException as for {@link #once(long, Work)}
   * @throws IllegalArgumentException if the interval is negative
   */
  public <E extends Throwable> boolean once(long tick, Duration minInterval, Work<E> work)
      throws E {
    long millis = Timing.millis(Timing.nanos("minInterval", minInterval));
    return run(new Schedule(tick, millis == 0 ? null : millis), work);
  }

  /**
   * Like {@link #once(long, Duration, Work)}, with a date as the tick.
   *
   * @param <E> the job's checked exception
   * @param date as for {@link #once(LocalDate, Work)}
   * @param minInterval as for {@link #once(Duration, Work)}, or zero for none
   * @param work the job
   * @return true if the job has run, and false if it was not due
   * @throws E if the job throws it
   */
  public <E extends Throwable> boolean once(LocalDate date, Duration minInterval, Work<E> work)
      throws E {
    long days = Objects.requireNonNull(date, "date").toEpochDay();
    return once(TimeUnit.DAYS.toSeconds(days), minInterval, work);
  }

  /**
   * Runs a job as {@link #once(long, Work)} does, unless a successful run has started too recently.
   *
   * @param <E> the job's checked exception
   * @param minInterval the least time between the starts of two successful runs
   * @param work the job
   * @return true if the job has run, and false if it was not due
   * @throws E if the job throws it
   * @throws FenceException as for {@link #once(long, Work)}
   * @throws IllegalArgumentException if the interval is not positive
   */
  public <E extends Throwable> boolean once(Duration minInterval, Work<E> work) throws E {
    return run(every(minInterval), work);
  }

  /**
   * Campaigns for the key on a new thread until the leader is closed, whatever {@link #waitFor} is.
   *
   * @param work runs at the start of each term; if it returns, the leader keeps the key
   * @return the leader, which may not have the key yet
   * @throws Unavailable if the {@link Fence} is closed
   */
  public Leader leader(Work<?> work) {
    var request = new Request(name, Timing.FOREVER, maxStall, maxHold, null, Role.NEW_LEADER);
    var leader = new Leader(session, request, Objects.requireNonNull(work, "work"));
    leaders.start(leader);
    return leader;
  }

  /**
   * Begins a block on this thread, for a framework that locks and unlocks in separate calls. Such a
   * block cannot tell whether its work has succeeded, so a run counts from its start, and a failed
   * one is not repeated. Prefer {@link #acquire} and {@link #once(Duration, Work)}.
   *
   * @param minInterval the least time between the starts of two runs, or zero for none
   * @return the block, which the caller must close, or nothing if a run has started too recently
   * @throws FenceException as for {@link #acquire}
   * @throws IllegalArgumentException if the interval is negative
   */
  public Optional<Entry> enter(Duration minInterval) {
    Optional<Lease> lease = take(minInterval.isZero() ? null : every(minInterval));
    if (lease.isPresent() && !minInterval.isZero()) {
      try {
        lease.get().finish("");
      } catch (RuntimeException e) {
        lease.get().release();
        throw e;
      }
    }
    return lease.map(taken -> new Entry(CurrentBlock.enter(taken, null)));
  }

  /** A block that {@link #enter} has begun. */
  public static final class Entry implements AutoCloseable {
    private final CurrentBlock block;
    private final AtomicBoolean closed = new AtomicBoolean();

    private Entry(CurrentBlock block) {
      this.block = block;
    }

    /**
     * Returns the block's owner.
     *
     * @return the owner, which is current on the thread that has entered
     */
    public Owner owner() {
      return block.owner();
    }

    /**
     * Ends the block, and releases the key. A second call does nothing.
     *
     * @throws Refused if a call in the block was refused
     */
    @Override
    public void close() {
      if (!closed.getAndSet(true)) {
        block.exit(null);
      }
    }
  }

  <E extends Throwable> boolean run(@Nullable Schedule schedule, Work<E> work) throws E {
    Objects.requireNonNull(work, "work");
    boolean isHeld = CurrentBlock.held(session, name) != null;
    Optional<Lease> lease = take(schedule);
    if (lease.isEmpty()) {
      return false;
    }
    CurrentBlock.enter(lease.get(), schedule)
        .run(
            owner -> {
              if (!isHeld) {
                session.beforeWork.run();
              }
              work.run(owner);
            });
    return true;
  }

  private Optional<Lease> take(@Nullable Schedule schedule) {

    Lease held = CurrentBlock.held(session, name);
    if (held != null && schedule == null) {
      return Optional.of(held);
    }
    long wait = held == null ? waitFor : 0; // A job must not wait for its own caller.
    Waiters.Result result;
    try {
      result =
          session.waiters.acquire(
              session, new Request(name, wait, maxStall, maxHold, schedule, Role.CALL));
    } catch (Contended e) {
      throw isHeldByCaller() ? new Contended(e) : e;
    }
    if (schedule != null && result.lease().isEmpty()) {
      logSkip(schedule, result.answer());
    }
    return result.lease();
  }

  /** The key may be held by this thread, or by a block that was carried to it. */
  private boolean isHeldByCaller() {
    Lease held = CurrentBlock.held(session, name);
    return (held != null && held.isOwned())
        || CurrentBlock.all().stream()
            .map(CurrentBlock::lease)
            .anyMatch(lease -> lease.name.equals(name) && lease.isOwned());
  }

  private void logSkip(Schedule schedule, Channel.Answer answer) {
    boolean isOvertaken = "overtaken".equals(answer.values().get("state"));
    boolean isHeld = isHeldByCaller();
    session.log.event(
        isOvertaken || isHeld ? Level.WARNING : Level.INFO,
        isOvertaken ? "overtaken" : "skipped",
        "skipped %s, because %s%s"
            .formatted(
                schedule.describe(name),
                schedule.whyNotDue(answer),
                isHeld ? "; the caller itself holds the key" : ""),
        null);
  }

  private static Schedule every(Duration minInterval) {
    return new Schedule(null, Timing.millis(positive("minInterval", minInterval)));
  }

  private static long positive(String what, Duration duration) {
    long nanos = Timing.nanos(what, duration);
    if (nanos == 0) {
      throw new IllegalArgumentException(what + " must be positive");
    }
    return nanos;
  }

  /** Returns the namespace and the key, escaped for a log. */
  @Override
  public String toString() {
    return name.toString();
  }
}

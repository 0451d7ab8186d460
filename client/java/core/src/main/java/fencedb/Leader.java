package fencedb;

import fencedb.FenceException.Refused;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Campaigns for a key until it is closed, and runs the work in each term. It logs every error and
 * tries again. It has a thread of its own, which keeps the JVM alive. A loss of the key or {@link
 * #close} interrupts that thread.
 */
public final class Leader implements AutoCloseable {

  private final Session session;
  private final Work<?> work;
  private final Thread thread;
  private final CompletableFuture<Boolean> stopped = new CompletableFuture<>();
  private final CompletableFuture<Boolean> ended = new CompletableFuture<>();
  // This lock keeps the interrupt for one term from reaching the next.
  private final Object lock = new Object();
  private volatile Request request;
  private volatile @Nullable Lease term;
  private volatile @Nullable Lease stuckTerm;

  // Only the leader's thread uses these.
  private long workPause;
  private @Nullable Throwable failure; // A new term alone is unlikely to cure it.

  Leader(Session session, Request request, Work<?> work) {
    this.session = session;
    this.request = request;
    this.work = work;
    thread = Threads.daemon("fence-leader " + request.name(), this::lead);
    thread.setDaemon(false);
  }

  /**
   * Tells whether this process leads, as far as it knows. The answer fences nothing.
   *
   * @return true during a term
   */
  public boolean isLeader() {
    return epoch().isPresent();
  }

  /**
   * Returns the epoch of the present term.
   *
   * @return the epoch, or nothing while this process does not lead
   */
  public OptionalLong epoch() {
    Lease lease = term;
    return lease != null && lease.isOwned() ? OptionalLong.of(lease.epoch) : OptionalLong.empty();
  }

  /**
   * Tells whether work that goes on after the loss of its key keeps this leader from campaigning.
   * Put this into the liveness check, because only a restart ends such work.
   *
   * @return true from the leader's first error {@code stuck} in the log, until the work ends or the
   *     leader is closed
   */
  public boolean isStuck() {
    Lease lease = stuckTerm;
    return lease != null && lease.equals(term) && !stopped.isDone();
  }

  /**
   * Stops campaigning, interrupts the work, and releases the key. Work that has not ended after one
   * lease loses the key. If the work itself calls this, the key is released when the work ends.
   */
  @Override
  public void close() {
    stop();
    if (!thread.equals(Thread.currentThread())) {
      Lease lease = term;
      Lease.endAll(lease == null ? List.of() : List.of(lease), session.timing.lease());
      Threads.awaitUninterruptibly(ended, Timing.RELEASE_DEADLINE);
    }
  }

  /** Starts the thread. The result completes when that has ended. */
  CompletableFuture<?> start() {
    thread.start();
    return ended;
  }

  void stop() {
    if (stopped.complete(true)) {
      thread.interrupt();
    }
  }

  private void lead() {
    try {
      while (!stopped.isDone()) {
        long earliest = Clock.now() + Timing.TERM_INTERVAL;
        failure = null;
        try {
          serve(session.waiters.acquire(session, request).lease().orElseThrow());
        } catch (RuntimeException e) {
          failure = e;
        }
        if (failure != null && !stopped.isDone()) {
          workPause = session.timing.workPause(workPause);
          earliest = Math.max(earliest, Clock.now() + workPause);
          logFailure(Level.ERROR, "campaigns again in " + Text.seconds(workPause), failure);
        }
        Threads.awaitUninterruptibly(stopped, earliest - Clock.now());
        Thread.interrupted(); // It was meant for the term that has ended.
      }
    } finally {

      ended.complete(true);
    }
  }

  private void serve(Lease lease) {
    long began = Clock.now();
    request = request.as(Request.Role.PROVEN_LEADER);
    term = lease;
    lease.onLoss(() -> interruptAndWatch(lease));
    session.log.info("acquired", "leads " + lease);
    try {
      CurrentBlock.enter(lease, null).run(this::runWork);
    } catch (Refused e) {
      // The lease has logged its loss.
    } finally {
      synchronized (lock) {
        term = null;
      }
    }
    if (Clock.now() - began >= session.timing.workPause(Timing.FOREVER)) {
      workPause = 0;
    }
  }

  private void runWork(Owner owner) {
    Lease lease = owner.lease();
    try {
      if (!stopped.isDone()) {
        work.run(owner);
      }
      if (!stopped.isDone()) { // The work may have swallowed the interrupt.
        lease.sleep(Timing.FOREVER);
      }
    } catch (Throwable error) {
      if (Errors.causes(error)
              .anyMatch(e -> e instanceof InterruptedException || e instanceof Refused)
          && (stopped.isDone() || !lease.isOwned())) {
        return; // It has ended as it was told to.
      }
      if (stopped.isDone()) {
        logFailure(Level.WARNING, "stops", error);
      } else if (Errors.isTransient(error) || !lease.isConfirmed()) {
        logFailure(Level.WARNING, "campaigns again", error);
      } else {
        failure = error;
      }
    }
  }

  private void interruptAndWatch(Lease lease) {
    synchronized (lock) {
      if (lease.equals(term)) {
        thread.interrupt();
        Threads.background(() -> watch(lease));
      }
    }
  }

  /** Work that ignores its loss must neither keep a successor waiting nor go unnoticed. */
  private void watch(Lease lease) {
    long length = session.timing.lease();
    if (endsWithin(lease, length - session.timing.lossAfter())) {
      return;
    }
    lease.release();
    boolean mayBeHealthy = request.maxStall() < Timing.FOREVER && !lease.isExpiring();
    for (long limit = length + (mayBeHealthy ? request.maxStall() : 0);
        !endsWithin(lease, limit);
        limit = length) {
      stuckTerm = lease;
      session.log.event(
          Level.ERROR,
          "stuck",
          "cannot campaign, because its work goes on after the loss of "
              + lease
              + "; restart the process",
          lease.loss());
    }
  }

  private boolean endsWithin(Lease lease, long limit) {
    long end = Clock.now() + limit;
    while (lease.equals(term) && !stopped.isDone() && Clock.now() < end) {
      Threads.pause(session.timing.renewalPause());
    }
    return !lease.equals(term) || stopped.isDone();
  }

  private void logFailure(Level level, String next, Throwable error) {
    session.log.event(
        level,
        "work-failed",
        "has failed to lead key %s, and %s: %s"
            .formatted(request.name(), next, Errors.describe(error)),
        error);
  }
}

package fencedb;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * A session's connections for calls. One is kept. If maxConnections allows further ones, they are
 * open while tasks need them. See "A session's own pool" in docs/internals/client-protocol.md.
 */
final class Pool {
  private record Task(long dueAt, long queuedAt, Consumer<Channel> work, Runnable afterwards) {}

  private static final String CALLS_QUEUED =
      "notes that a call has waited 1 s for a connection behind other calls of this session; if"
          + " many callers share the session, raise maxConnections (in Spring Boot,"
          + " fence.max-connections)";

  /** Its tasks must not block. */
  final ScheduledExecutorService timer = Threads.serial("fence-pool");

  /** How many connections it may have beside the kept one. */
  final int mostFurther;

  private final Channel kept;
  private final Dialer dialer;
  private final Timing timing;
  private final Log log;
  private final Outage outage;

  // Guarded by this.
  private final Deque<Task> queue = new ArrayDeque<>();
  private final List<Channel> further = new ArrayList<>();
  private final Deque<Channel> idle = new ArrayDeque<>(); // the further ones that have no task
  private boolean isKeptBusy;
  private int opening;
  private long refusedAt = -Timing.FOREVER; // A further connection last failed to open then.
  private boolean willGrow;
  private boolean willShrink;
  private boolean watchesQueue; // It stays set after the warning, which is logged only once.

  Pool(Dialer dialer, Log log, Outage outage, Timing timing, int mostFurther) {
    this.kept = new Channel(dialer, log, false);
    this.dialer = dialer;
    this.timing = timing;
    this.log = log;
    this.outage = outage;
    this.mostFurther = mostFurther;
  }

  /** Runs the work on the first channel that is free. That is free again for {@code afterwards}. */
  synchronized void run(long dueAt, Consumer<Channel> work, Runnable afterwards) {
    queue.add(new Task(dueAt, Clock.now(), work, afterwards));
    serve();
  }

  private void serve() {
    while (!queue.isEmpty() && (!isKeptBusy || !idle.isEmpty())) {
      // The last one is used first, so that the surplus of a burst stays idle.
      Channel channel = isKeptBusy ? idle.removeLast() : kept;
      isKeptBusy = true;
      Task task = queue.remove();
      channel.at(task.dueAt(), () -> perform(task, channel));
    }
    if (!willGrow && !queue.isEmpty() && further.size() < mostFurther && !isClosed()) {
      willGrow = true;
      schedule(Math.max(Timing.GROWTH_DELAY, growsAt() - Clock.now()), this::grow);
    }
    if (!willShrink && !idle.isEmpty()) {
      willShrink = true;
      schedule(idle.getFirst().usedAt() + Timing.IDLE_LIMIT - Clock.now(), this::shrink);
    }
    if (!watchesQueue && !queue.isEmpty() && !isClosed()) {
      watchesQueue = true;
      long left = Timing.QUEUE_NOTICE - longestWait();
      schedule(left > 0 ? left : Timing.QUEUE_NOTICE, this::checkQueue);
    }
  }

  /** A wait for a login does not count. */
  private long longestWait() {
    Task first = queue.peek();
    return first == null ? 0 : Clock.now() - Math.max(first.queuedAt(), dialer.connectedAt());
  }

  private synchronized void checkQueue() {
    if (longestWait() >= Timing.QUEUE_NOTICE && kept.isQuerying() && !outage.isKnown()) {
      Threads.background(() -> log.warn("calls-queued", CALLS_QUEUED));
    } else {
      watchesQueue = false;
      serve();
    }
  }

  private void perform(Task task, Channel channel) {
    try {
      if (!channel.equals(kept) && !channel.verify()) {
        closeIdle(Timing.FOREVER); // Each of them might cost another ping.
      }
      task.work().accept(channel);
    } finally {
      giveBack(channel);
      task.afterwards().run();
    }
  }

  private synchronized void giveBack(Channel channel) {
    if (channel.equals(kept)) {
      isKeptBusy = false;
    } else if (channel.isOpen() && channel.openedAt > dialer.failedAt() && !isClosed()) {
      idle.add(channel);
    } else {
      // If one of the other two has failed to log in, the server may have no room for it.
      discard(channel);
    }
    serve();
  }

  /** Without a synchronous standby, each call that misses its deadline leaves a backend behind. */
  private long growsAt() {
    return Math.max(
        Math.max(refusedAt, dialer.failedAt()) + Timing.GROWTH_PAUSE,
        kept.brokeAt() + timing.growthPauseAfterBreak());
  }

  /**
   * Grows only while the kept connection waits for the database. Otherwise it is connecting, or it
   * is ending a task whose caller has already gone on to its next call.
   */
  private synchronized void grow() {
    willGrow = false;
    long now = Clock.now();
    if (kept.isQuerying() && now >= growsAt() && !isClosed()) {
      long wanted =
          queue.stream()
              .limit(Math.max(mostFurther - further.size(), 0))
              .filter(task -> now - task.queuedAt() >= Timing.GROWTH_DELAY)
              .count();
      for (; opening < wanted; opening++) {
        Threads.background(this::open);
      }
    }
    serve();
  }

  /** With a dialer of its own, this login delays no other, and its failure is no outage. */
  private void open() {
    try {
      opened(kept.further(dialer.another().connect(Clock.now(), true)));
    } catch (FenceException e) {
      refused();
    }
  }

  private synchronized void opened(Channel channel) {
    opening--;
    further.add(channel);
    giveBack(channel);
  }

  private synchronized void refused() {
    opening--;
    refusedAt = Clock.now();
  }

  private synchronized void shrink() {
    willShrink = false;
    closeIdle(Clock.now() - Timing.IDLE_LIMIT);
    serve();
  }

  private synchronized void closeIdle(long unusedSince) {
    idle.stream()
        .filter(channel -> channel.usedAt() <= unusedSince)
        .toList()
        .forEach(this::discard);
  }

  private void discard(Channel channel) {
    idle.remove(channel);
    further.remove(channel);
    var _ = channel.close();
  }

  private void schedule(long delay, Runnable task) {
    var _ = timer.schedule(task, delay, TimeUnit.NANOSECONDS);
  }

  boolean isClosed() {
    return kept.isClosed();
  }

  /** Each connection is closed after the query that is under way. */
  synchronized CompletableFuture<?> close() {
    return Threads.all(Stream.concat(Stream.of(kept), further.stream()).map(Channel::close));
  }
}

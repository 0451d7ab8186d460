package fencedb;

import fencedb.FenceException.Refused;
import fencedb.FenceException.Unavailable;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** One ownership of a key, from the winning poll to its release. It never returns to a state. */
final class Lease {
  /** The placeholders for {@link #bind}. */
  static final String ARGUMENTS = "?, ?, ?, " + Secret.PLACEHOLDER;

  final Session session;
  final Name name;
  final long epoch;
  final Secret writer;
  final boolean leads;

  /** What fence_finish needs to mark a job, or null outside one. */
  final @Nullable String run;

  /** Ends at the loss or the release. */
  final CompletableFuture<Boolean> ended = new CompletableFuture<>();

  private final CompletableFuture<Boolean> released = new CompletableFuture<>();
  private final CompletableFuture<Boolean> releaseTried = new CompletableFuture<>();
  private final CompletableFuture<Boolean> lossTold = new CompletableFuture<>();
  private final AtomicInteger sleepers = new AtomicInteger();
  private final long maxStall;
  private final long holdUntil;
  private volatile long progressAt = Clock.now();

  // Guarded by this.
  private final List<Runnable> listeners = new ArrayList<>();
  private Runnable cancelWatch = () -> {};
  private long renewAt;
  private long lostAt;
  private boolean superseded;
  private @Nullable String expiry; // why it is no longer renewed
  private @Nullable Refused loss;

  Lease(Session session, Request request, Secret writer, Channel.Answer win) {
    this.session = session;
    this.writer = writer;
    name = request.name();
    leads = request.leads();
    epoch = win.number("epoch");
    run = win.values().get("run");
    maxStall = request.maxStall();
    holdUntil = win.sentAt() + request.maxHold();
    renewAt = win.sentAt() + session.timing.renewalInterval();
    lostAt = win.sentAt() + session.timing.lossAfter();
  }

  void start() {
    session.leases.add(this);
    session.waiters.won(this);
    watch();
  }

  /** Timers stand still while the machine sleeps, so this reads the clock every second. */
  private synchronized void watch() {
    if (isOwned()) {
      cancelWatch = Threads.after(Math.min(lostAt - Clock.now(), Timing.SECOND), this::watch);
    }
  }

  /** Sets the parameters of {@link #ARGUMENTS}, and returns the next index. */
  int bind(PreparedStatement statement, int first) throws SQLException {
    statement.setString(first, name.namespace());
    statement.setString(first + 1, name.key());
    statement.setLong(first + 2, epoch);
    writer.bind(statement, first + 3);
    return first + 4;
  }

  /** Calls a function as the owner, on the channel's thread. Returns whether it answers true. */
  boolean call(Channel channel, long deadline, String function, Object... more) {
    String sql =
        "SELECT 'result', fence.%s(%s%s)::text"
            .formatted(function, ARGUMENTS, ", ?".repeat(more.length));
    Stream<Object> owner = Stream.of(name.namespace(), name.key(), epoch, writer);
    try {
      return channel
          .query(deadline, sql, Stream.concat(owner, Stream.of(more)).toArray())
          .is("result");
    } catch (Refused e) {
      throw refuse(String.valueOf(e.code()), e.getCause());
    }
  }

  /** Waits for such a call, on any other thread. */
  private boolean ask(String function, Object... more) {
    return session.calls.call(
        name, channel -> call(channel, session.timing.callDeadline(), function, more));
  }

  synchronized @Nullable Refused loss() {
    if (!ended.isDone() && Clock.now() >= lostAt) {
      lose(
          Objects.requireNonNullElse(
              expiry,
              "its lease was not renewed in time; the process was paused, or the database has not"
                  + " answered"));
    }
    return loss;
  }

  synchronized boolean isOwned() {
    return loss() == null && !ended.isDone();
  }

  /** Throws unless the key is owned, as far as the client knows. */
  synchronized void check() {
    if (!isOwned()) {
      throw loss != null ? Errors.copy(loss) : new Refused(this + " has been released", null, null);
    }
  }

  /** If the error is the database's refusal of this key, loses the key and returns the loss. */
  @Nullable Refused refusedBy(Throwable error) {
    String state = Errors.state(error);
    return state != null && Errors.isRefusal(state) && Errors.concerns(error, name)
        ? refuse(state, error)
        : null;
  }

  synchronized Refused refuse(String code, @Nullable Throwable cause) {
    superseded |= code.equals("ZF001") || code.equals("ZF003");
    String reason =
        switch (code) {
          case "ZF001" -> "the owner was deposed or superseded (ZF001)";
          case "ZF003" -> "the key was deposed, released or deleted (ZF003)";
          case "ZF007" -> "the database was promoted, restored or copied (ZF007)";
          default ->
              cause == null ? "its renewal was refused (" + code + ")" : Errors.describe(cause);
        };
    return lose(reason, code, cause);
  }

  void lose(String reason) {
    lose(reason, null, null);
  }

  /** Only the first loss counts, and none after the release. */
  private synchronized Refused lose(
      String reason, @Nullable String code, @Nullable Throwable cause) {
    var refused = new Refused(this + " is lost: " + reason, code, cause);
    if (ended.complete(true)) {
      loss = refused;
      List<Runnable> told = List.copyOf(listeners);
      Threads.background(
          () -> {
            session.log.warn("lost", "has lost " + this + ": " + reason);
            told.forEach(Runnable::run);
            lossTold.complete(true);
          });
    }
    return refused;
  }

  /** Runs the listener in the background at the loss. Returns what removes it. */
  synchronized Runnable onLoss(Runnable listener) {
    if (loss != null) {
      Threads.background(listener);
    }
    listeners.add(listener);
    return () -> {
      synchronized (this) {
        listeners.remove(listener);
      }
    };
  }

  /** Whether the database answers that the key is still owned. */
  boolean isConfirmed() {
    try {
      return isOwned() && ask("fence_check");
    } catch (FenceException e) {
      return false;
    }
  }

  /** Asks the database, and returns the loss if one is known then. */
  @Nullable Refused verify() {
    return isConfirmed() ? null : loss();
  }

  /** Whether no other process can have been given the key, even by a primary that is gone. */
  synchronized boolean isTrusted() {
    return !superseded && Clock.now() < lostAt;
  }

  /**
   * Calls fence_finish, which is safe to repeat. Outlasts transient errors for up to a lease,
   * unless the thread is interrupted or the session is closing.
   */
  boolean finish(String steps) {
    String marked = Objects.requireNonNull(run);
    long end = Clock.now() + session.timing.lease();
    while (true) {
      try {
        return ask("fence_finish", marked, steps);
      } catch (Unavailable e) {
        boolean isCancelled = Thread.currentThread().isInterrupted() || session.isClosing;
        if (!isOwned() || Clock.now() >= end || isCancelled) {
          throw new FenceException(
              "it is unknown whether the job of " + this + " is marked as done: " + e.getMessage(),
              "08007",
              e);
        }
        Threads.pause(session.timing.renewalPause());
      }
    }
  }

  void progress() {
    progressAt = Clock.now();
  }

  /** Waits for the loss or the release. All of that time is progress. */
  void sleep(long limit) throws InterruptedException {
    sleepers.incrementAndGet();
    try {
      Threads.await(ended, limit);
    } finally {
      progress();
      sleepers.decrementAndGet();
    }
  }

  synchronized boolean isExpiring() {
    return expiry != null;
  }

  /** When the next renewal is due, if ever. */
  synchronized long renewAt() {
    return isOwned() && expiry == null ? renewAt : Timing.FOREVER;
  }

  /** Decides whether a renewal that is due is sent. If it is not, none ever will be. */
  synchronized boolean deservesRenewal() {
    long idle = sleepers.get() > 0 ? 0 : Clock.now() - progressAt;
    if (Clock.now() >= holdUntil) {
      expiry = "it was held for longer than maxHold";
    } else if (idle > maxStall) {
      expiry = "its work has stalled, with no progress for " + Text.seconds(idle);
      String message = "no longer renews " + this + ": " + expiry;
      Threads.background(() -> session.log.warn("stalled", message));
    }
    return expiry == null;
  }

  synchronized void renewed(long sentAt) {
    if (isOwned()) {
      renewAt = sentAt + session.timing.renewalInterval();
      lostAt = sentAt + session.timing.lossAfter();
    }
  }

  /** Waits briefly for the first attempt. Further ones follow in the background. */
  void release() {
    beginRelease();
    Threads.awaitUninterruptibly(releaseTried, Timing.RELEASE_DEADLINE);
  }

  synchronized void beginRelease() {
    if (!released.isDone()) {
      ended.complete(true);
      cancelWatch.run();
      Release.release(this, releaseTried);
      session.leases.remove(this);
      released.complete(true);
    }
  }

  /** Gives the work that long to release the leases, and then takes them from it. */
  static void endAll(List<Lease> leases, long grace) {
    Threads.awaitUninterruptibly(Threads.all(leases.stream().map(lease -> lease.released)), grace);
    leases.forEach(lease -> lease.lose("its work has not ended within a lease of close()"));
    // The listeners cancel running statements, which would outlive the process with their locks.
    Stream<Lease> lost = leases.stream().filter(lease -> lease.loss() != null);
    Threads.awaitUninterruptibly(
        Threads.all(lost.map(lease -> lease.lossTold)), Timing.RELEASE_DEADLINE);
    leases.forEach(Lease::beginRelease);
  }

  @Override
  public String toString() {
    return "key " + name + " at epoch " + epoch;
  }
}

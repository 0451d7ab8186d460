package fencedb;

import fencedb.FenceException.Refused;
import fencedb.FenceException.Unavailable;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** A release or a resignation, which is repeated in the background until it is answered. */
final class Release {
  private static final String RESIGN =
      "SELECT 'result', fence.fence_resign(?, ?, " + Secret.PLACEHOLDER + ")";

  /** Ends when it has been answered or given up. */
  final CompletableFuture<Boolean> ended = new CompletableFuture<>();

  private final Session session;
  private final Name name;
  private final @Nullable Lease lease;
  private final Consumer<Channel> send;
  private final long began = Clock.now();

  private Release(Session session, Name name, @Nullable Lease lease, Consumer<Channel> send) {
    this.session = session;
    this.name = name;
    this.lease = lease;
    this.send = send;
  }

  /** Completes {@code tried} after the first attempt. */
  static void release(Lease lease, CompletableFuture<Boolean> tried) {
    var claim = new FailoverClaim(lease);
    Consumer<Channel> send =
        channel -> {
          claim.beforeRelease(channel);
          lease.call(channel, Timing.RELEASE_DEADLINE, "fence_release");
        };
    new Release(lease.session, lease.name, lease, send).start(false, tried);
  }

  /** A poll that is in doubt may still arrive and win, so its writer resigns for a whole lease. */
  static void resign(
      Session session,
      Name name,
      Secret writer,
      boolean inDoubt,
      CompletableFuture<Boolean> tried) {
    Consumer<Channel> send =
        channel ->
            channel.query(Timing.RELEASE_DEADLINE, RESIGN, name.namespace(), name.key(), writer);
    new Release(session, name, null, send).start(inDoubt, tried);
  }

  private void start(boolean inDoubt, CompletableFuture<Boolean> tried) {
    session.releases.add(this);
    session.calls.after(
        0,
        name,
        channel -> {
          attempt(channel, inDoubt);
          tried.complete(true);
        });
  }

  private void attempt(Channel channel, boolean inDoubt) {
    boolean withinLease = Clock.now() - began < session.timing.lease();
    try {
      send.accept(channel);
      answered();
    } catch (Refused e) {
      answered();
    } catch (FenceException e) {
      // A restart or a promotion starts every lease again, so a release outlasts any outage.
      boolean isWorthIt = withinLease || (lease != null && e instanceof Unavailable);
      if (ended.isDone() || session.pool.isClosed() || !isWorthIt) {
        giveUp(e);
      } else {
        session.outage.failed(this, e);
      }
    }
    if (!ended.isDone() || (inDoubt && withinLease && !session.pool.isClosed())) {
      session.calls.after(Timing.RELEASE_PAUSE, name, next -> attempt(next, inDoubt));
    }
  }

  private void answered() {
    session.outage.succeeded(this);
    if (lease != null && lease.leads) {
      session.log.info("released", "has released " + lease);
    }
    end();
  }

  void giveUp(FenceException error) {
    session.outage.givenUp(this);
    if (!ended.isDone()) {
      session.log.warn(
          "not-released",
          "could not give up key %s, so a successor may have to wait for a lease: %s"
              .formatted(name, error.getMessage()));
    }
    end();
  }

  private void end() {
    if (lease != null) {
      session.waiters.released(lease);
    }
    session.releases.remove(this);
    ended.complete(true);
  }
}

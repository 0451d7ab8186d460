package fencedb;

import fencedb.FenceException.Unavailable;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/** A session's calls that wait for keys. Its monitor also guards the state of their campaigns. */
final class Waiters {
  /** The answer that has ended a wait, and the lease that it has won unless the job is not due. */
  record Result(Optional<Lease> lease, Channel.Answer answer) {}

  /** A call that waits. */
  record Waiter(Request request, long began, CompletableFuture<Result> result) {
    long remaining() {
      return began + request.waitFor() - Clock.now();
    }
  }

  private final Map<Name, List<Campaign>> campaigns = new HashMap<>();
  private final Map<Name, Lease> held = new HashMap<>();
  private boolean closed;

  /** Waits until the key is won, or until its job is known not to be due. */
  Result acquire(Session session, Request request) {
    var waiter = new Waiter(request, Clock.now(), new CompletableFuture<>());
    if (Thread.currentThread().isInterrupted()) {
      throw interrupted(request, new InterruptedException());
    }
    Campaign campaign = enqueue(session, waiter);
    try {
      if (!Threads.await(waiter.result(), request.waitFor())) {
        campaign.expire(waiter);
      }
      // A first connection and a single attempt have only their usual deadlines.
      Threads.await(CompletableFuture.anyOf(waiter.result(), session.opened), Timing.FOREVER);
      long end = Clock.now() + (request.waitFor() == 0 ? Timing.FOREVER : Timing.WAIT_OVERRUN);
      if (!Threads.await(waiter.result(), end - Clock.now())) {
        campaign.leave(
            waiter,
            new Unavailable(
                "the database has not answered by the end of the wait for key " + request.name(),
                null,
                null));
      } else if (campaign.isResigning()) {
        // A process that exits now would leave its place in the line, and delay the others.
        Threads.await(campaign.ended, Math.min(end - Clock.now(), Timing.RELEASE_DEADLINE));
      }
      return Threads.result(waiter.result());
    } catch (InterruptedException e) {
      FenceException error = interrupted(request, e);
      campaign.leave(waiter, error);
      if (!waiter.result().isCompletedExceptionally()) {
        waiter.result().join().lease().ifPresent(Lease::release);
      }
      Thread.currentThread().interrupt();
      throw error;
    }
  }

  private static FenceException interrupted(Request request, InterruptedException cause) {
    return new FenceException(
        "the wait for key " + request.name() + " was interrupted", null, cause);
  }

  private synchronized Campaign enqueue(Session session, Waiter waiter) {
    if (closed) {
      throw Channel.closedError();
    }
    List<Campaign> ofKey =
        campaigns.computeIfAbsent(waiter.request().name(), name -> new ArrayList<>());
    Campaign campaign =
        ofKey.stream().filter(one -> one.serves(waiter.request())).findFirst().orElse(null);
    if (campaign == null) {
      campaign = new Campaign(session, waiter.request());
      ofKey.add(campaign);
    }
    campaign.add(waiter);
    return campaign;
  }

  synchronized void remove(Name name, Campaign campaign) {
    campaigns.computeIfPresent(
        name, (key, ofKey) -> ofKey.remove(campaign) && ofKey.isEmpty() ? null : ofKey);
  }

  synchronized void won(Lease lease) {
    held.put(lease.name, lease);
  }

  synchronized boolean holds(Name name) {
    return held.containsKey(name);
  }

  synchronized void released(Lease lease) {
    held.remove(lease.name, lease);
    campaigns.getOrDefault(lease.name, List.of()).forEach(Campaign::wake);
  }

  /** Fails every wait. The result ends when all campaigns have resigned. */
  synchronized Future<?> close() {
    closed = true;
    List<Campaign> all = campaigns.values().stream().flatMap(List::stream).toList();
    all.forEach(Campaign::close);
    return Threads.all(all.stream().map(campaign -> campaign.ended));
  }
}

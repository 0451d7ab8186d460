package fencedb;

import java.util.List;
import java.util.OptionalInt;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.stream.Stream;

/** What the keys of one Fence share: its connections, the log, and all that waits or is held. */
final class Session {
  final Timing timing;
  final String label;
  final Log log;
  final Dialer dialer;
  final Outage outage;
  final Pool pool;
  final Calls calls;
  final Channel renewals;
  final Waiters waiters = new Waiters();

  /** Each lease until its release begins. */
  final Set<Lease> leases = ConcurrentHashMap.newKeySet();

  /** Each release or resignation until it is answered or given up. */
  final Set<Release> releases = ConcurrentHashMap.newKeySet();

  final CompletableFuture<Boolean> opened = new CompletableFuture<>();

  volatile boolean isClosing;
  volatile Runnable beforeWork = () -> {};

  Session(Fence.Connector connector, Timing timing, String label, OptionalInt maxConnections) {
    this.timing = timing;
    this.label = label;
    log = new Log(label);
    dialer = new Dialer(connector, timing);
    outage = new Outage(log, dialer);
    pool = new Pool(dialer, log, outage, timing, maxConnections.orElse(2) - 2);
    calls = new Calls(pool);
    renewals = new Channel(dialer, log, true);
  }

  /** Opens both connections before the first poll, so that no login delays the first renewal. */
  void open(Channel kept) {
    if (!opened.isDone()) {
      kept.connect();
      renewals.call(renewals::connect);
      renewals.after(0, new Renewal(this));
      opened.complete(true);
    }
  }

  /** Gives running work one lease, and then the releases their deadline. */
  void close() {
    isClosing = true;
    Future<?> campaigns = waiters.close();
    Lease.endAll(List.copyOf(leases), timing.lease());
    long end = Clock.now() + Timing.RELEASE_DEADLINE;
    Threads.awaitUninterruptibly(campaigns, end - Clock.now());
    Threads.awaitUninterruptibly(
        Threads.all(releases.stream().map(one -> one.ended)), end - Clock.now());
    releases.forEach(release -> release.giveUp(Channel.closedError()));
    Threads.awaitUninterruptibly(
        Threads.all(Stream.of(pool.close(), renewals.close())), end - Clock.now());
  }
}

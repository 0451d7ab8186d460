package fencedb;

import java.util.HashSet;
import java.util.Set;

/** The running leaders of one Fence, which stop when it closes. */
final class Leaders {
  private final Set<Leader> running = new HashSet<>();
  private boolean closed;

  synchronized void start(Leader leader) {
    if (closed) {
      throw Channel.closedError();
    }
    running.add(leader);
    var _ = leader.start().thenRun(() -> forget(leader));
  }

  synchronized void close() {
    closed = true;
    running.forEach(Leader::stop);
  }

  private synchronized void forget(Leader leader) {
    running.remove(leader);
  }
}

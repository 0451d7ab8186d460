package fencedb;

import fencedb.FenceException.Refused;
import java.util.List;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/** Renews a session's leases in batches, on the channel that does nothing else. */
final class Renewal implements Runnable {
  private static final String RENEW_MANY =
      "SELECT failed->>'index', failed->>'code' FROM pg_catalog.jsonb_array_elements("
          + "fence.fence_renew_many("
          + Secret.PLACEHOLDER
          + "::jsonb, ?)) AS failed";

  private final Session session;
  private final Timing timing;
  private @Nullable FenceException failure; // of this round

  Renewal(Session session) {
    this.session = session;
    this.timing = session.timing;
  }

  /** A lease whose renewal has failed stays due. The next round finds it, and any new lease. */
  @Override
  public void run() {
    long pause = timing.renewalPause();
    try {
      long next = session.leases.stream().mapToLong(Lease::renewAt).min().orElse(Timing.FOREVER);
      if (next <= Clock.now()) {
        renewDueLeases();
      } else {
        session.outage.givenUp(this);
        pause = Math.min(pause, next - Clock.now());
      }
    } finally {
      if (!session.renewals.isClosed()) {
        session.renewals.after(pause, this);
      }
    }
  }

  private void renewDueLeases() {
    long soon = Clock.now() + timing.renewalInterval() / 2;
    List<Lease> due =
        session.leases.stream()
            .filter(lease -> lease.renewAt() <= soon && lease.deservesRenewal())
            .toList();
    failure = null;
    for (int from = 0; from < due.size(); from += Timing.RENEWAL_BATCH) {
      renew(due.subList(from, Math.min(from + Timing.RENEWAL_BATCH, due.size())));
    }
    if (failure != null) {
      session.outage.failed(this, failure);
    } else if (!due.isEmpty()) {
      session.outage.succeeded(this);
    }
  }

  private void renew(List<Lease> batch) {
    var owners =
        new Secret(batch.stream().map(Renewal::json).collect(Collectors.joining(",", "[", "]")));
    Channel.Answer answer;
    try {
      answer =
          session.renewals.query(
              timing.renewalDeadline(), RENEW_MANY, owners, Timing.millis(timing.lease()));
    } catch (FenceException e) {
      batch.forEach(lease -> lease.refusedBy(e));
      failure = e;
      return;
    }
    for (int i = 0; i < batch.size(); i++) {
      Lease lease = batch.get(i);
      String code = answer.values().get(Integer.toString(i));
      if (code == null) {
        lease.renewed(answer.sentAt());
      } else if (Errors.isRefusal(code)) {
        lease.refuse(code, null);
      } else if (!code.equals("ZF016")) {
        renewAlone(lease);
      }
    }
  }

  /** This reaches a key on another node of Citus, and gets the message of any other error. */
  private void renewAlone(Lease lease) {
    long sentAt = Clock.now();
    try {
      lease.call(
          session.renewals, timing.renewalDeadline(), "fence_renew", Timing.millis(timing.lease()));
      lease.renewed(sentAt);
    } catch (Refused e) {
      // The lease has recorded its loss.
    } catch (FenceException e) {
      failure = e;
    }
  }

  private static String json(Lease lease) {
    return "{\"namespace\":%s,\"key\":%s,\"epoch\":\"%s\",\"writer\":\"%s\"}"
        .formatted(
            Text.quoted(lease.name.namespace()),
            Text.quoted(lease.name.key()),
            lease.epoch,
            lease.writer.text);
  }
}

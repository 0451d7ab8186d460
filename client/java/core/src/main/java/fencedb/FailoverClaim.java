package fencedb;

import fencedb.FenceException.Unavailable;

/**
 * Ends the wait after a failover for a leader's key. That is safe only while the former primary
 * cannot have given the key to another process. See docs/internals/client-protocol.md.
 */
final class FailoverClaim {
  private static final String CLAIM =
      "SELECT 'result', fence.oplog_metadata_upsert(" + Lease.ARGUMENTS + ")";

  private final Lease lease;
  private boolean decided;

  FailoverClaim(Lease lease) {
    this.lease = lease;
  }

  /** Throws while the database cannot say, because a release would rule the claim out. */
  void beforeRelease(Channel channel) {
    boolean failedOver = !decided && lease.leads && lease.isTrusted() && hasFailedOver(channel);
    decided = true; // A claim or a release follows, and may take effect without an answer.
    if (failedOver && lease.isTrusted()) { // The answer may have come late.
      try {
        channel.queryOnce(
            Timing.RELEASE_DEADLINE,
            CLAIM,
            lease.name.namespace(),
            lease.name.key(),
            lease.epoch + 1,
            Secret.newWriter());
      } catch (FenceException e) {
        // The key waits like any other, which the next campaign logs.
      }
    }
  }

  private boolean hasFailedOver(Channel channel) {
    try {
      lease.call(channel, Timing.RELEASE_DEADLINE, "fence_check");
      return false;
    } catch (Unavailable e) {
      throw e;
    } catch (FenceException e) {
      return "ZF007".equals(e.code());
    }
  }
}

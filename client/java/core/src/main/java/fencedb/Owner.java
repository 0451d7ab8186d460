package fencedb;

import fencedb.FenceException.Refused;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Optional;

/** The owner of a key, for the length of one block. Any thread may call its methods. */
public final class Owner {
  final CurrentBlock block;

  Owner(CurrentBlock block) {
    this.block = block;
  }

  Lease lease() {
    return block.lease();
  }

  /**
   * Returns the epoch, which other systems can use as a fencing token.
   *
   * @return a number that is higher than that of every earlier owner of the key
   */
  public long epoch() {
    return lease().epoch;
  }

  /**
   * Tells whether the key is known to be lost, without asking the database.
   *
   * @return the reason for the loss, or nothing if the key is held or was released in time
   */
  public Optional<Refused> loss() {
    return Optional.ofNullable(lease().loss());
  }

  /**
   * Restarts the clock of {@link Key#maxStall}, as each statement that succeeds does. It sends and
   * throws nothing.
   */
  public void progress() {
    lease().progress();
  }

  /**
   * Sleeps while the key is held. The time counts as progress, unless it is {@code
   * ChronoUnit.FOREVER.getDuration()}.
   *
   * @param duration how long to sleep
   * @throws Refused as soon as the key is lost or released
   * @throws InterruptedException if the thread is interrupted, as by {@link Leader#close}
   * @throws IllegalArgumentException if the duration is negative
   */
  public void sleep(Duration duration) throws InterruptedException {
    long limit = Timing.nanos("duration", duration);
    lease().check();
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    if (limit == Timing.FOREVER) {
      Threads.await(lease().ended, limit);
    } else {
      lease().sleep(limit);
    }
    lease().check();
  }

  /**
   * Marks this job as done in the connection's transaction, so that the mark commits or rolls back
   * with the job's writes. After this call, the end of the work no longer marks the job. So call it
   * first in the job's main transaction, and let that transaction's exception leave the job.
   *
   * @param connection a connection from {@link Fence#followOwner}, not in autocommit mode
   * @throws SQLException if the statement fails; its cause is {@link Refused} if the key is lost
   */
  public void finish(Connection connection) throws SQLException {
    block.finish(connection);
  }

  /** Returns the key and the epoch. */
  @Override
  public String toString() {
    return "owner of " + lease();
  }
}

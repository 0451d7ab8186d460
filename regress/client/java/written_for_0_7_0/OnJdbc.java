package written_for_0_7_0;

import static written_for_0_7_0.Checks.DAY;
import static written_for_0_7_0.Checks.MIDNIGHT;
import static written_for_0_7_0.Checks.URL;
import static written_for_0_7_0.Checks.same;

import fencedb.Fence;
import fencedb.FenceException;
import fencedb.FenceException.Contended;
import fencedb.Key;
import fencedb.Leader;
import fencedb.Owner;
import java.sql.SQLException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.StreamHandler;
import javax.sql.DataSource;
import org.postgresql.ds.PGSimpleDataSource;

/**
 * Uses every public name that fence-core 0.7.0 added, and passes on that release. Never adapt it to
 * a later one.
 */
final class OnJdbc {
  private static final Duration HOUR = Duration.ofHours(1);

  private OnJdbc() {}

  public static void main(String[] arguments) throws Exception {
    var plain = new PGSimpleDataSource();
    plain.setUrl(URL);
    DataSource source = Fence.followOwner(plain);
    same(false, Fence.isFollowing(plain));
    same(true, Fence.isFollowing(source));
    try (var fence = new Fence(plain::getConnection, HOUR, "first");
        var rival = new Fence(plain::getConnection, HOUR, "rival");
        var hasty = new Fence(plain::getConnection, Duration.ofMillis(300), "hasty")) {
      runByDate(fence.key("0.7.0", "daily"));
      finishAtCommit(fence.key("0.7.0", "committed"), source);
      Key busy = fence.key("0.7.0", "busy");
      busy.acquire(
          owner -> {
            same(true, contend(busy).isHeldByCaller());
            same(false, Fence.unfenced(() -> contend(rival.key("0.7.0", "busy"))).isHeldByCaller());
          });
      getStuck(hasty.key("0.7.0", "stuck"));
    }
    System.out.println("done");
  }

  private static void runByDate(Key key) {
    same(true, key.once(DAY, HOUR, Owner::progress));
    same(false, key.once(DAY, Owner::progress));
    same(false, key.once(MIDNIGHT, Duration.ZERO, Owner::progress));
    same(false, key.once(MIDNIGHT + 1, HOUR, Owner::progress));
    same(true, key.once(MIDNIGHT + 1, Duration.ZERO, Owner::progress));
    same(false, key.once(DAY.plusDays(1), HOUR, Owner::progress));
    same(true, key.once(DAY.plusDays(1), Owner::progress));
  }

  private static void finishAtCommit(Key key, DataSource source) throws SQLException {
    try (var db = source.getConnection()) {
      same(true, Fence.isFollowing(db));
      db.setAutoCommit(false);
      try {
        key.once(
            1,
            owner -> {
              same(true, Fence.finishAtCommit(owner, db));
              db.rollback();
            });
        throw new AssertionError("the job counts as done");
      } catch (FenceException stillDue) {
        same(
            true,
            key.once(
                1,
                owner -> {
                  same(true, Fence.finishAtCommit(owner, db));
                  db.commit();
                }));
      }
    }
    same(false, key.once(1, Owner::progress));
  }

  private static Contended contend(Key key) {
    try {
      key.once(1, Owner::progress);
    } catch (Contended busy) {
      return busy;
    }
    throw new AssertionError("the key is free");
  }

  /** A leader logs an error when it gets stuck, so each record is a time to ask again. */
  private static void getStuck(Key key) throws InterruptedException {
    var records = new Semaphore(0);
    Logger logger = Logger.getLogger("fencedb");
    var handler =
        new StreamHandler() {
          @Override
          public synchronized void publish(LogRecord record) {
            records.release();
          }
        };
    logger.addHandler(handler);
    var freed = new CompletableFuture<Boolean>();
    Leader leader = key.maxHold(Duration.ofMillis(100)).leader(owner -> freed.join());
    try (leader) {
      while (!leader.isStuck()) {
        same(true, records.tryAcquire(1, TimeUnit.MINUTES));
      }
      freed.complete(true);
    }
    same(false, leader.isStuck());
    logger.removeHandler(handler);
  }
}

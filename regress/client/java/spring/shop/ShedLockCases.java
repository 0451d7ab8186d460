package shop;

import static org.assertj.core.api.Assertions.assertThat;

import fencedb.Fence;
import fencedb.spring.FenceLockProvider;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.jdbctemplate.JdbcTemplateLockProvider;

final class ShedLockCases extends Cases {
  private static final Duration LONG = Duration.ofMinutes(10);

  private final LockProvider former = new JdbcTemplateLockProvider(jdbc);
  private final LockProvider both = new FenceLockProvider(shop.getBean(Fence.class), former);

  private static LockConfiguration lock() {
    return new LockConfiguration(Instant.now(), "k", LONG, Duration.ZERO);
  }

  @Case
  void shedLocksTaskIsFenced() {
    assertFenced(billing::locked, this::save);
  }

  @Case
  void shedLockSkipsABusyKeyQuietly() {
    Admin.occupy("shedlock", "k");
    assertThat(warningsOf(() -> billing.locked(() -> save("a"))))
        .noneMatch(line -> line.contains("skipped"));
    assertThat(Admin.stored()).isEmpty();
  }

  @Case
  void shedLockWarnsInAFailoverWait() {
    Admin.duringFailoverWait(
        () ->
            assertThat(warningsOf(() -> billing.locked(() -> save("a"))))
                .anyMatch(line -> line.contains("skipped") && line.contains("failover")));
    assertThat(Admin.stored()).isEmpty();
  }

  @Case
  void lockAtLeastForCountsEvenARunThatIsLost() {
    assertCausedByRefusal(
        () ->
            billing.lockedRarely(
                () -> {
                  Admin.depose();
                  save("late");
                }));
    billing.lockedRarely(() -> save("again"));
    assertThat(Admin.stored()).isEmpty();
  }

  @Case
  void shedLockFencesACallersLateFlush() {
    assertCallerIsFenced(billing::locked);
  }

  @Case
  void shedLockRefusesATransactionOnAnotherDataSource() {
    assertOtherTransactionIsRefused(billing::locked);
  }

  @Case
  void aBusyTransactionOutlastsLockAtMostFor() {
    Duration lease = Duration.ofSeconds(4);
    try (var fence = new Fence(unpooled()::getConnection, lease, "brief")) {
      var configuration = new LockConfiguration(Instant.now(), "k", lease, Duration.ZERO);
      Runnable task =
          () -> {
            long end = System.nanoTime() + lease.multipliedBy(9).dividedBy(4).toNanos();
            while (System.nanoTime() < end) {
              jdbc.execute("SELECT pg_sleep(0.1)");
            }
            save("late");
          };
      new DefaultLockingTaskExecutor(new FenceLockProvider(fence))
          .executeWithLock((Runnable) () -> inTransaction(task), configuration);
    }
    assertThat(Admin.stored()).containsExactly("late");
  }

  @Case
  void aLockCanBeExtendedUntilItIsLost() {
    SimpleLock held =
        both.lock(lock()).orElseThrow().extend(Duration.ofDays(9), Duration.ZERO).orElseThrow();
    assertThat(Admin.ask("SELECT name FROM shedlock WHERE lock_until > now() + '7 days'"))
        .hasSize(1);
    Admin.depose();
    assertCausedByRefusal(() -> save("late"));
    assertThat(held.extend(LONG, Duration.ZERO)).isEmpty();
    assertCausedByRefusal(held::unlock);
    former.lock(lock()).orElseThrow().unlock();
  }

  @Case
  void aThreadDoesNotGetALockThatItHolds() {
    LockProvider locks = shop.getBean(LockProvider.class);
    SimpleLock held = locks.lock(lock()).orElseThrow().extend(LONG, Duration.ZERO).orElseThrow();
    var again = Stream.of(locks, both).flatMap(one -> one.lock(lock()).stream()).toList();
    again.forEach(SimpleLock::unlock);
    CompletableFuture.runAsync(held::unlock).join();
    assertThat(again).isEmpty();
    waitForRelease();
    both.lock(lock()).orElseThrow().unlock();
  }

  @Case
  void aTaskMayBeNestedOrRepeatedInOneTransaction() {
    inTransaction(
        () -> {
          billing.locked(() -> billing.locked(() -> save("nested")));
          billing.locked(() -> save("repeated"));
        });
    assertThat(Admin.stored()).containsExactly("nested", "repeated");
  }

  @Case
  void aLockCanBeUnlockedOnAnotherThread() {
    CompletableFuture.runAsync(shop.getBean(LockProvider.class).lock(lock()).orElseThrow()::unlock)
        .join();
    save("outside");
    assertThat(Admin.stored()).containsExactly("outside");
  }

  @Case
  void theFormerProvidersLockIsTakenToo() {
    SimpleLock old = former.lock(lock()).orElseThrow();
    assertThat(both.lock(lock())).isEmpty();
    old.unlock();
    SimpleLock held = both.lock(lock()).orElseThrow();
    assertThat(Fence.unfenced(() -> former.lock(lock()))).isEmpty();
    held.unlock();
    waitForRelease();
    Admin.occupy("shedlock", "k");
    assertThat(both.lock(lock())).isEmpty();
    assertThat(former.lock(lock())).isPresent();
  }
}

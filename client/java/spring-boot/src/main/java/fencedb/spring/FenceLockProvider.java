package fencedb.spring;

import fencedb.Fence;
import fencedb.FenceException.Contended;
import fencedb.Key;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.jspecify.annotations.Nullable;

/**
 * Fences the tasks of ShedLock 6 and 7. A lock is a key in the namespace {@code shedlock}, whose
 * owner is current on the locking thread until the unlock.
 *
 * <p>{@code lockAtMostFor} becomes {@link Key#maxStall}, so a task keeps its lock while its
 * statements succeed. Extending a lock counts as progress, and changes neither duration. {@code
 * lockAtLeastFor} counts from the start of a run, even one that fails, because ShedLock does not
 * report the outcome.
 */
public final class FenceLockProvider implements LockProvider {

  private record Name(Fence fence, String lock) {}

  // A key lets its own thread enter again, but a lock must not. Any thread may unlock.
  private static final ThreadLocal<Map<Name, Key.Entry>> OF_THREAD =
      ThreadLocal.withInitial(ConcurrentHashMap::new);

  private final Fence fence;
  private final @Nullable LockProvider former;

  /**
   * Creates a provider that takes only Fence's keys.
   *
   * @param fence the session that holds the keys
   */
  public FenceLockProvider(Fence fence) {
    this.fence = Objects.requireNonNull(fence, "fence");
    this.former = null;
  }

  /**
   * Creates a provider for the deploy that replaces another. A task runs only with both locks, so
   * it also excludes the replicas that do not use Fence yet.
   *
   * @param fence the session that holds the keys
   * @param former the provider that those replicas use
   */
  public FenceLockProvider(Fence fence, LockProvider former) {
    this.fence = Objects.requireNonNull(fence, "fence");
    this.former = Objects.requireNonNull(former, "former");
  }

  /**
   * Takes a lock without waiting. Its {@code unlock} throws {@link fencedb.FenceException.Refused}
   * if the task was refused.
   *
   * @param configuration the lock's name and durations
   * @return empty if the lock is held, even by this thread, or was taken too recently, or, with a
   *     warning, during the wait after a failover
   * @throws fencedb.FenceException if the database fails
   * @throws StaleObject if an entity that the thread has loaded cannot be brought up to date
   * @throws IllegalStateException if the caller's transaction is not on Fence's DataSource
   */
  @Override
  public Optional<SimpleLock> lock(LockConfiguration configuration) {
    var name = new Name(fence, configuration.getName());
    Key key = fence.key("shedlock", configuration.getName());
    Map<Name, Key.Entry> held = OF_THREAD.get();
    Key.Entry earlier = held.get(name);
    if (earlier != null && earlier.owner().loss().isEmpty()) {
      Skips.log(Level.WARNING, key, "the caller itself holds the key");
      return Optional.empty();
    }
    // The former lock comes first, because taking the key marks the run.
    SimpleLock formerLock =
        former == null ? null : Fence.unfenced(() -> former.lock(configuration)).orElse(null);
    if (former != null && formerLock == null) {
      Skips.log(Level.INFO, key, "the former provider's lock is held");
      return Optional.empty();
    }
    Optional<Key.Entry> entry = Optional.empty();
    try {
      entry = enter(key, configuration);
    } finally {
      if (entry.isEmpty()) {
        unlockFormer(formerLock);
      }
    }
    entry.ifPresent(entered -> held.put(name, entered));
    Optional<SimpleLock> lock = entry.map(entered -> new Held(entered, formerLock, held));
    if (lock.isPresent()) {
      try {
        StaleEntities.update();
        CallersTransaction.enlist();
      } catch (RuntimeException e) {
        lock.get().unlock();
        throw e;
      }
    }
    return lock;
  }

  private static Optional<Key.Entry> enter(Key key, LockConfiguration configuration) {
    try {
      return key.maxStall(configuration.getLockAtMostFor())
          .enter(configuration.getLockAtLeastFor());
    } catch (Contended e) {
      Skips.log(key, e);
      return Optional.empty();
    }
  }

  private static void unlockFormer(@Nullable SimpleLock lock) {
    if (lock != null) {
      Fence.unfenced(lock::unlock); // An enclosing owner may have lost its key.
    }
  }

  private record Held(Key.Entry entry, @Nullable SimpleLock former, Map<Name, Key.Entry> ofThread)
      implements SimpleLock {
    @Override
    public void unlock() {
      try {
        entry.close();
      } finally {
        ofThread.values().remove(entry);
        unlockFormer(former);
      }
    }

    @Override
    public Optional<SimpleLock> extend(Duration atMost, Duration atLeast) {
      if (entry.owner().loss().isPresent()) {
        return Optional.empty();
      }
      entry.owner().progress();
      return former == null
          ? Optional.of(this)
          : Fence.unfenced(() -> former.extend(atMost, atLeast))
              .map(next -> new Held(entry, next, ofThread));
    }
  }
}

package fencedb;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * Decides when the tasks of a session go to its {@link Pool}. Those of one key run one at a time,
 * in order. So nothing overtakes a poll, a release or a resignation, and a key that is blocked in
 * the database occupies only one connection.
 */
final class Calls {
  private record Task(Name name, long dueAt, boolean isRepeat, Consumer<Channel> work) {}

  private final Pool pool;

  // Guarded by this. The first task of each key is in the pool.
  private final Map<Name, Deque<Task>> ofKeys = new HashMap<>();
  private final Deque<Task> repeats = new ArrayDeque<>();
  private int turnsTaken;

  Calls(Pool pool) {
    this.pool = pool;
  }

  /**
   * Runs a task on the thread of the channel that it is given. Returns what cancels it. A task with
   * a pause repeats an earlier one. Such tasks take turns, so that a free key does not wait behind
   * the polls of many waiters.
   */
  Runnable after(long pause, Name name, Consumer<Channel> work) {
    var cancelled = new AtomicBoolean();
    Consumer<Channel> unlessCancelled =
        channel -> {
          if (!cancelled.get()) {
            work.accept(channel);
          }
        };
    var task = new Task(name, Clock.now() + pause, pause > 0, unlessCancelled);
    if (!task.isRepeat()) {
      enqueue(task);
      return () -> cancelled.set(true);
    }
    Future<?> timer = pool.timer.schedule(() -> awaitTurn(task), pause, TimeUnit.NANOSECONDS);
    return () -> {
      cancelled.set(true);
      timer.cancel(false);
    };
  }

  /** Runs such a task and waits for it, which the deadlines of the queries limit. */
  <T> T call(Name name, Function<Channel, T> work) {
    var given = new CompletableFuture<Channel>();
    CompletableFuture<T> result = given.thenApply(work);
    after(0, name, given::complete);
    return Threads.result(result);
  }

  private synchronized void awaitTurn(Task task) {
    repeats.add(task);
    giveTurns();
  }

  private void giveTurns() {
    while (!repeats.isEmpty() && turnsTaken < Math.max(pool.mostFurther / 2, 1)) {
      turnsTaken++;
      enqueue(repeats.remove());
    }
  }

  private synchronized void enqueue(Task task) {
    Deque<Task> ofKey = ofKeys.computeIfAbsent(task.name(), _ -> new ArrayDeque<>());
    ofKey.add(task);
    if (ofKey.size() == 1) {
      start(task, ofKey);
    }
  }

  private void start(Task task, Deque<Task> ofKey) {
    pool.run(task.dueAt(), task.work(), () -> ended(ofKey));
  }

  private synchronized void ended(Deque<Task> ofKey) {
    Task task = ofKey.remove();
    if (ofKey.isEmpty()) {
      ofKeys.remove(task.name());
    } else {
      start(ofKey.element(), ofKey);
    }
    turnsTaken -= task.isRepeat() ? 1 : 0;
    giveTurns();
  }
}

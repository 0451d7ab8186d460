package fencedb;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;

/** Fence's own platform threads, and waits for them that do not pin a virtual thread. */
final class Threads {
  private static final ScheduledThreadPoolExecutor TIMER = serial("fence-timer");
  private static final Executor BACKGROUND =
      new ThreadPoolExecutor(
          0,
          Integer.MAX_VALUE,
          1,
          TimeUnit.SECONDS,
          new SynchronousQueue<>(),
          task -> daemon("fence-background", task));

  private Threads() {}

  /** It inherits no thread-local value of the request that happens to start it. */
  static Thread daemon(String name, Runnable task) {
    var thread = new Thread(null, task, name, 0, false);
    thread.setDaemon(true);
    return thread;
  }

  /** Runs one task at a time. Its thread ends when no task is left, so it needs no shutdown. */
  static ScheduledThreadPoolExecutor serial(String name) {
    var executor = new ScheduledThreadPoolExecutor(1, task -> daemon(name, task));
    executor.setMaximumPoolSize(1);
    executor.setKeepAliveTime(1, TimeUnit.SECONDS);
    executor.allowCoreThreadTimeOut(true);
    executor.setRemoveOnCancelPolicy(true);
    return executor;
  }

  /** Runs a task that may block. */
  static void background(Runnable task) {
    BACKGROUND.execute(task);
  }

  /** Runs a task that must not block. Returns what cancels it. */
  static Runnable after(long delay, Runnable task) {
    Future<?> timer = TIMER.schedule(task, delay, TimeUnit.NANOSECONDS);
    return () -> timer.cancel(false);
  }

  /** Returns whether the future has ended, in any way, within the limit. */
  static boolean await(Future<?> future, long limit) throws InterruptedException {
    try {
      future.get(limit, TimeUnit.NANOSECONDS);
      return true;
    } catch (ExecutionException | TimeoutException e) {
      return future.isDone();
    }
  }

  /** Leaves an interrupt pending, for what must be completed on an interrupted thread too. */
  static boolean awaitUninterruptibly(Future<?> future, long limit) {
    long end = Clock.now() + limit;
    boolean interrupted = false;
    while (!future.isDone() && Clock.now() < end) {
      try {
        await(future, end - Clock.now());
      } catch (InterruptedException e) {
        interrupted = true;
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
    return future.isDone();
  }

  static void pause(long time) {
    awaitUninterruptibly(new CompletableFuture<>(), time);
  }

  static CompletableFuture<?> all(Stream<? extends CompletableFuture<?>> futures) {
    return CompletableFuture.allOf(futures.toArray(CompletableFuture<?>[]::new));
  }

  /** Returns the future's result, or throws its error as the caller's own. */
  static <T> T result(CompletableFuture<T> future) {
    try {
      return future.join();
    } catch (CompletionException e) {
      throw e.getCause() instanceof FenceException error ? Errors.copy(error) : e;
    }
  }
}

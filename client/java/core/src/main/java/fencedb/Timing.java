package fencedb;

import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeUnit;

/** The timers of docs/internals/client-protocol.md. All times in this package are nanoseconds. */
record Timing(long lease) {
  static final long MILLISECOND = 1_000_000;
  static final long SECOND = 1000 * MILLISECOND;

  /** No limit. It is small enough to be added to a time. */
  static final long FOREVER = Long.MAX_VALUE / 4;

  static final int RENEWAL_BATCH = 2000;
  static final long RELEASE_DEADLINE = 2 * SECOND;
  static final long RELEASE_PAUSE = 200 * MILLISECOND;
  static final long TERM_INTERVAL = 250 * MILLISECOND;
  static final long LONGEST_POLL_PAUSE = 500 * MILLISECOND;
  static final long WAIT_OVERRUN = 2 * SECOND;
  static final long IDLE_LIMIT = 5 * SECOND;
  static final long PING_AFTER = 10 * SECOND;
  static final long PING_DEADLINE = SECOND;
  static final long GROWTH_DELAY = 10 * MILLISECOND;
  static final long GROWTH_PAUSE = 5 * SECOND;
  static final long QUEUE_NOTICE = SECOND;
  static final long UNLOGGED_WAIT = 5 * SECOND;

  long renewalInterval() {
    return lease / 3;
  }

  long lossAfter() {
    return lease * 3 / 4;
  }

  long renewalDeadline() {
    return Math.max(lease / 5, 200 * MILLISECOND);
  }

  long renewalPause() {
    return Math.min(lease / 20, 500 * MILLISECOND);
  }

  long callDeadline() {
    return clamp(lease * 2 / 5, 5 * SECOND, 30 * SECOND);
  }

  long growthPauseAfterBreak() {
    return 2 * callDeadline();
  }

  long commitDeadline() {
    return Math.max(lease, callDeadline());
  }

  long refusalLimit() {
    return 10 * lease;
  }

  long fleetInterval() {
    return Math.min(lease / 10, SECOND);
  }

  long workPause(long previous) {
    return clamp(2 * previous, 2 * fleetInterval(), 32 * fleetInterval());
  }

  static long pollPause(long position, long unchangedFor) {
    return clamp(unchangedFor / 10, 2 * MILLISECOND * position, LONGEST_POLL_PAUSE);
  }

  static long connectPause(long previous) {
    return clamp(2 * previous, 50 * MILLISECOND, SECOND);
  }

  static long hangingConnectPause(long hanging) {
    return hanging < 3 ? 0 : 2 * SECOND * hanging;
  }

  static long nextReminder(long previous) {
    return clamp(3 * previous, 10 * SECOND, previous + 3600 * SECOND);
  }

  /** Converts the application's argument of that name. */
  static long nanos(String name, Duration duration) {
    if (Objects.requireNonNull(duration, name).isNegative()) {
      throw new IllegalArgumentException(name + " must not be negative, but is " + duration);
    }
    return Math.min(TimeUnit.NANOSECONDS.convert(duration), FOREVER);
  }

  /** Rounds up, so that a positive time stays positive. */
  static long millis(long nanos) {
    return (nanos + MILLISECOND - 1) / MILLISECOND;
  }

  private static long clamp(long value, long least, long most) {
    return Math.min(Math.max(value, least), most);
  }
}

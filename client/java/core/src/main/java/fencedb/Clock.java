package fencedb;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.function.LongSupplier;

/**
 * A monotonic clock that also counts while the machine sleeps, which System.nanoTime does not. A
 * sleep shows as a jump of the wall clock. The uptime then tells it from a clock that was set.
 */
final class Clock {
  private static final Path UPTIME = Path.of("/proc/uptime");
  private static final Clock SYSTEM =
      new Clock(Clock::wallTime, Files.isReadable(UPTIME) ? Clock::uptime : Clock::wallTime);

  private final long origin = System.nanoTime();
  private final LongSupplier wallTime;
  private final LongSupplier uptime;
  private final long firstUptime;
  private long wallOffset;
  private long slept;

  Clock(LongSupplier wallTime, LongSupplier uptime) {
    this.wallTime = wallTime;
    this.uptime = uptime;
    firstUptime = uptime.getAsLong();
    wallOffset = wallTime.getAsLong();
  }

  /** Nanoseconds since the first use. */
  static long now() {
    return SYSTEM.read();
  }

  synchronized long read() {
    long offset = wallTime.getAsLong() - awake();
    if (Math.abs(offset - wallOffset) > Timing.SECOND) {
      wallOffset = offset;
      slept = Math.max(slept, uptime.getAsLong() - firstUptime - awake());
    }
    return awake() + slept;
  }

  private long awake() {
    return System.nanoTime() - origin;
  }

  private static long wallTime() {
    return System.currentTimeMillis() * Timing.MILLISECOND;
  }

  private static long uptime() {
    try {
      return (long) (Double.parseDouble(Files.readString(UPTIME).split(" ", 2)[0]) * 1e9);
    } catch (IOException | NumberFormatException e) {
      return 0; // This sleep goes uncounted. The database still refuses a former owner.
    }
  }
}

package fencedb.spring;

import fencedb.FenceException.Contended;
import java.lang.System.Logger.Level;

/**
 * Logs the runs that are skipped because their key is busy. The core logs those that are not due.
 */
final class Skips {
  private Skips() {}

  /** The skip is a warning if no other replica can be doing the work. */
  static void log(Object key, Contended busy) {
    log(
        busy.isHeldByCaller() || busy.isFailoverWait() ? Level.WARNING : Level.INFO,
        key,
        String.valueOf(busy.getMessage()));
  }

  static void log(Level level, Object key, String reason) {
    Log.log(level, "skipped a run of {0}, because {1}", key, reason);
  }
}

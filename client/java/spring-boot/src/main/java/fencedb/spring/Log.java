package fencedb.spring;

import java.lang.System.Logger.Level;
import java.text.MessageFormat;

/** Logs as the core does, whose own class is not public. */
final class Log {
  private static final System.Logger LOGGER = System.getLogger("fencedb");

  private Log() {}

  static void warn(String format, Object... values) {
    log(Level.WARNING, format, values);
  }

  /** The format is that of {@link MessageFormat}. */
  static void log(Level level, String format, Object... values) {
    try {
      LOGGER.log(level, format, values);
    } catch (Throwable e) { // A handler's error must not end the work that logs.
      String failure = e.toString().replaceAll("\\p{Cc}", " ");
      System.err.println(
          MessageFormat.format(format, values) + " (the logger has failed: " + failure + ")");
    }
  }
}

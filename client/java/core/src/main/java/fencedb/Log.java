package fencedb;

import java.lang.System.Logger.Level;
import java.sql.SQLWarning;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.jspecify.annotations.Nullable;

/** A session's events. Each message begins with the event's name and the session's label. */
final class Log {
  private static final System.Logger LOGGER = System.getLogger("fencedb");
  private static final int REMEMBERED_WARNINGS = 1000;

  private final String label;
  private final Set<String> warnings = ConcurrentHashMap.newKeySet();

  Log(String label) {
    this.label = Text.quoted(label);
  }

  void event(Level level, String event, String message, @Nullable Throwable error) {
    String line = event + ": " + label + " " + message;
    try {
      LOGGER.log(level, line, error);
    } catch (Throwable e) { // A handler's error must not end the work that logs.
      System.err.println(line + " (the logger has failed: " + Text.escaped(e.toString()) + ")");
    }
  }

  void info(String event, String message) {
    event(Level.INFO, event, message, null);
  }

  void warn(String event, String message) {
    event(Level.WARNING, event, message, null);
  }

  /** The server names a process that it cannot evict at each renewal, but once is enough. */
  void serverWarnings(@Nullable SQLWarning first) {
    for (SQLWarning warning = first; warning != null; warning = warning.getNextWarning()) {
      if (warnings.size() > REMEMBERED_WARNINGS) {
        warnings.clear();
      }
      if ("01Z01".equals(warning.getSQLState()) && warnings.add(Errors.describe(warning))) {
        warn("not-evicted", "may be blocked: " + Errors.describe(warning));
      }
    }
  }
}

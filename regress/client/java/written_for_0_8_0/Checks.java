package written_for_0_8_0;

import java.util.List;
import java.util.Objects;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;
import java.util.logging.StreamHandler;

/** What the programs for 0.8.0 share. Never adapt it to a later release. */
final class Checks {
  static final String URL = System.getProperty("url");
  // A logger that nothing refers to can be collected, together with its handlers.
  private static final Logger LOGGER = Logger.getLogger("fencedb");

  private Checks() {}

  static void same(Object expected, Object found) {
    if (!Objects.equals(expected, found)) {
      throw new AssertionError("got " + found + ", expected " + expected);
    }
  }

  /** Returns a list that gets each later warning which contains the text. */
  static List<String> warningsWith(String text) {
    var warnings = new CopyOnWriteArrayList<String>();
    LOGGER.addHandler(
        new StreamHandler() {
          @Override
          public synchronized void publish(LogRecord record) {
            String message = new SimpleFormatter().formatMessage(record);
            if (record.getLevel().equals(Level.WARNING) && message.contains(text)) {
              warnings.add(message);
            }
          }
        });
    return warnings;
  }
}

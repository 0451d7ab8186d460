package written_for_0_7_0;

import java.time.LocalDate;
import java.util.Objects;

/** What the programs for 0.7.0 share. Never adapt it to a later release. */
final class Checks {
  static final String URL = System.getProperty("url");
  static final LocalDate DAY = LocalDate.of(2027, 1, 31);
  static final long MIDNIGHT = 1801353600;

  private Checks() {}

  static void same(Object expected, Object found) {
    if (!Objects.equals(expected, found)) {
      throw new AssertionError("got " + found + ", expected " + expected);
    }
  }
}

package fencedb.spring;

import java.math.BigDecimal;
import java.math.RoundingMode;
import java.time.Duration;
import java.time.format.DateTimeParseException;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Parses durations. Boot's parser would take "30" for milliseconds, and reject "1h30m". */
final class Durations {
  private static final Pattern PART = Pattern.compile("(\\d+(?:\\.\\d*)?) *([A-Za-z]+) *");
  // M is not a unit, because it could be a minute or a month.
  private static final Map<String, Long> MILLISECONDS =
      Map.of(
          "(?i)ms|msecs?|milliseconds?",
          1L,
          "(?i)s|secs?|seconds?",
          1_000L,
          "m|(?i)mins?|minutes?",
          60_000L,
          "(?i)h|hrs?|hours?",
          3_600_000L,
          "(?i)d|days?",
          86_400_000L,
          "(?i)w|weeks?",
          604_800_000L);

  private Durations() {}

  static Duration parse(String name, String text) {
    try {
      if (!text.matches("0| *(" + PART + ")+")) {
        return Duration.parse(text);
      }
      BigDecimal sum = BigDecimal.ZERO;
      for (Matcher part = PART.matcher(text); part.find(); ) {
        long unit = milliseconds(part.group(2));
        sum = sum.add(new BigDecimal(part.group(1)).multiply(BigDecimal.valueOf(unit)));
      }
      return Duration.ofMillis(sum.setScale(0, RoundingMode.UP).longValueExact());
    } catch (DateTimeParseException | ArithmeticException e) {
      throw new IllegalArgumentException(
          name + " must be a duration such as 30s, 1h30m or PT5S, not \"" + text + "\"", e);
    }
  }

  private static long milliseconds(String unit) {
    for (Map.Entry<String, Long> known : MILLISECONDS.entrySet()) {
      if (unit.matches(known.getKey())) {
        return known.getValue();
      }
    }
    throw new DateTimeParseException("unknown unit " + unit, unit, 0);
  }
}

package fencedb.spring;

import java.math.BigDecimal;
import java.math.RoundingMode;
import java.time.Duration;
import java.time.format.DateTimeParseException;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Parses durations. Boot's parser would take "30" for milliseconds, and reject "1h30m". */
final class Durations {
  private static final Pattern PART = Pattern.compile("(\\d+\\.?\\d*)(ms|s|m|h|d)");
  private static final Map<String, Long> MILLISECONDS =
      Map.of("ms", 1L, "s", 1_000L, "m", 60_000L, "h", 3_600_000L, "d", 86_400_000L);

  private Durations() {}

  static Duration parse(String name, String text) {
    try {
      if (!text.matches("0|(" + PART + ")+")) {
        return Duration.parse(text);
      }
      BigDecimal sum = BigDecimal.ZERO;
      for (Matcher part = PART.matcher(text); part.find(); ) {
        long unit = Objects.requireNonNull(MILLISECONDS.get(part.group(2)));
        sum = sum.add(new BigDecimal(part.group(1)).multiply(BigDecimal.valueOf(unit)));
      }
      return Duration.ofMillis(sum.setScale(0, RoundingMode.UP).longValueExact());
    } catch (DateTimeParseException | ArithmeticException e) {
      throw new IllegalArgumentException(
          name + " must be a duration such as 30s, 1h30m or PT5S, not \"" + text + "\"", e);
    }
  }
}

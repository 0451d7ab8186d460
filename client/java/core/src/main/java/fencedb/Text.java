package fencedb;

import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/** Keeps what other processes have chosen from forging a line of a log, or steering a terminal. */
final class Text {
  private static final Pattern UNSAFE =
      Pattern.compile("[\\p{Cc}\\u061c\\u200e\\u200f\\u2028-\\u202e\\u2066-\\u2069]");
  private static final Pattern ESCAPE =
      Pattern.compile("\\\\(?:u(\\p{XDigit}{4})|([\"\\\\/bfnrt]))");

  private Text() {}

  static String escaped(String text) {
    return UNSAFE.matcher(text).replaceAll(c -> "\\\\u%04x".formatted((int) c.group().charAt(0)));
  }

  /** The result is also a JSON string. */
  static String quoted(String text) {
    return '"' + escaped(text.replace("\\", "\\\\").replace("\"", "\\\"")) + '"';
  }

  /** A string of SQL. Only the form with E understands escapes. */
  static String literal(String name) {
    String text = escaped(name.replace("\\", "\\\\").replace("'", "''"));
    return (text.contains("\\") ? "E'" : "'") + text + "'";
  }

  /** Reads a string from a flat JSON object. */
  static @Nullable String member(String json, String name) {
    Matcher found =
        Pattern.compile('"' + name + "\" ?: ?\"((?:[^\"\\\\]|\\\\.)*+)\"").matcher(json);
    return found.find() ? ESCAPE.matcher(found.group(1)).replaceAll(Text::unescaped) : null;
  }

  private static String unescaped(MatchResult escape) {
    int character =
        escape.group(1) != null
            ? Integer.parseInt(escape.group(1), 16)
            : "\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(escape.group(2)));
    return Matcher.quoteReplacement(Character.toString(character));
  }

  static String seconds(long nanos) {
    return Math.round(nanos / 1e8) / 10.0 + " s";
  }
}

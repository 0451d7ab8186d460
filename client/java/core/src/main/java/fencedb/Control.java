package fencedb;

import java.sql.SQLException;
import java.sql.Savepoint;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * What a text of SQL does to its transaction. Whether it is asserted never depends on its verb.
 *
 * @param savepoint the name or the driver's object of the savepoint that it concerns, or ""
 */
record Control(Kind kind, Object savepoint) {
  /** The first pattern that fits a statement's start decides. Unquoted words are in lower case. */
  enum Kind {
    BEGIN("begin|start"),
    SET_TRANSACTION("set (local |session )?transaction"),
    SAVEPOINT("savepoint"),
    RELEASE("release"),
    ROLLBACK_TO("rollback (work |transaction )?to"),
    ROLLBACK("rollback(?! prepared)|abort"),
    COMMIT("commit(?! prepared)|end"),
    FETCH("(?!)"),
    MIXED("(?!)"),
    // Only these may share a text, which then has the kind that stands last here.
    SETTING("reset|set(?! constraints | (local |session )*(role|authorization) )"),
    LOCK("lock|rollback prepared"),
    ROLE("set(?! constraints )"),
    STATEMENT("(?s).*");

    private final Pattern start;

    Kind(String start) {
      this.start = Pattern.compile("(" + start + ") ");
    }
  }

  static final Control STATEMENT = new Control(Kind.STATEMENT, "");

  /** More rows of a statement that has already begun. */
  static final Control FETCH = new Control(Kind.FETCH, "");

  private static final Set<String> COMMON_VERBS = Set.of("select", "insert", "update", "delete");
  private static final int DECIDING_WORDS = 5;
  private static final String LETTER = "A-Za-z_\\x{80}-\\x{10FFFF}";
  private static final Pattern COMMENT_MARK = Pattern.compile("/\\*|\\*/");
  // The loops are possessive, because others would overflow the stack on a long literal.
  private static final Pattern TOKEN =
      Pattern.compile(
          String.join(
              "|",
              "--[^\\r\\n]*+",
              "/\\*",
              "[eE]'(?:[^'\\\\]++|\\\\.|'')*+'",
              "'[^']*+'",
              "\"(?:[^\"]++|\"\")*+\"",
              "(\\$(?![0-9])[0-9" + LETTER + "]*+\\$).*?\\1",
              "[" + LETTER + "][0-9$" + LETTER + "]*+",
              "\\S"),
          Pattern.DOTALL);

  /** Reads the texts of one execution. Only a batch has several. */
  static Control of(List<String> texts) {
    Map<String, Control> read = new HashMap<>(); // A prepared batch repeats one text.
    return together(
        texts.stream().map(text -> read.computeIfAbsent(text, Control::ofText)).toList());
  }

  static Control of(Kind kind, Savepoint savepoint) {
    try {
      return new Control(kind, savepoint.getSavepointName());
    } catch (SQLException unnamed) {
      return new Control(kind, savepoint);
    }
  }

  private static Control ofText(String text) {
    return together(split(text).stream().map(Control::ofWords).toList());
  }

  private static Control ofWords(List<String> words) {
    if (COMMON_VERBS.contains(words.get(0))) {
      return STATEMENT; // They would otherwise try every pattern.
    }
    String start = String.join(" ", words) + " ";
    for (Kind kind : Kind.values()) {
      if (kind.start.matcher(start).lookingAt()) {
        return switch (kind) {
          case SAVEPOINT, RELEASE, ROLLBACK_TO ->
              new Control(kind, words.get(words.size() - 1).replaceAll("\"(\"?)", "$1"));
          case STATEMENT -> STATEMENT;
          default -> new Control(kind, "");
        };
      }
    }
    return STATEMENT;
  }

  private static Control together(List<Control> parts) {
    if (parts.size() <= 1) {
      return parts.isEmpty() ? STATEMENT : parts.get(0);
    }
    List<Kind> kinds = parts.stream().map(Control::kind).toList();
    boolean isMixed = Collections.min(kinds).compareTo(Kind.MIXED) <= 0;
    return new Control(isMixed ? Kind.MIXED : Collections.max(kinds), "");
  }

  /** Returns the first words of each statement. */
  private static List<List<String>> split(String text) {
    List<List<String>> statements = new ArrayList<>();
    List<String> words = new ArrayList<>();
    Matcher tokens = TOKEN.matcher(text);
    String previous = "";
    // The END of a function's BEGIN ATOMIC commits nothing.
    boolean inBody = false;
    int lastSemicolon = text.lastIndexOf(';');
    // The rest of the last statement cannot change the result, so it is not read.
    for (int at = 0; (at <= lastSemicolon || words.size() < DECIDING_WORDS) && tokens.find(at); ) {
      String token = tokens.group();
      at = token.equals("/*") ? endOfComment(text, tokens.end()) : tokens.end();
      if (token.equals("/*") || token.startsWith("--")) {
        continue;
      }
      String word = token.startsWith("\"") ? token : token.toLowerCase(Locale.ROOT);
      if (word.equals("atomic") && previous.equals("begin")) {
        inBody = words.contains("function") || words.contains("procedure");
      } else if (word.equals("end") && (previous.equals(";") || previous.equals("atomic"))) {
        inBody = false;
      }
      if (word.equals(";") && !inBody) {
        statements.add(words);
        words = new ArrayList<>();
      } else if (words.size() < DECIDING_WORDS) {
        words.add(word);
      }
      previous = word;
    }
    statements.add(words);
    statements.removeIf(List::isEmpty);
    return statements;
  }

  /** Finds the end of a block comment, which may contain others. */
  private static int endOfComment(String text, int start) {
    Matcher marks = COMMENT_MARK.matcher(text).region(start, text.length());
    for (int depth = 1; marks.find(); ) {
      depth += marks.group().equals("/*") ? 1 : -1;
      if (depth == 0) {
        return marks.end();
      }
    }
    return text.length();
  }
}

package fencedb;

import java.util.Collections;
import java.util.List;
import java.util.Set;

/**
 * Recognizes the usual reads. Reading pg_locks is slow on a busy server, so a job does not ask
 * whether these have written.
 */
final class PlainReads {
  private static final Set<String> VERBS = Set.of("select", "values", "table", "show", "(");
  private static final Set<String> OF_WRITES = Set.of("into", "set", "delete");
  // A parenthesis after one of these words calls no function that writes.
  private static final Set<String> HARMLESS =
      Set.of(
          """
          all and any array as avg by cast coalesce count else exists filter from having in join
          lateral lower max min nextval not now on or over select set_config sum then union upper
          using values when where\
          """
              .split("\\s+"));

  private PlainReads() {}

  /** Takes all words of one statement, with its main verb in the place of a WITH. */
  static boolean isOne(List<String> words) {
    for (int at = 1; at < words.size(); at++) {
      if (words.get(at).equals("(") && mayNameWrite(words, at - 1)) {
        return false;
      }
    }
    return VERBS.contains(words.get(0)) && Collections.disjoint(OF_WRITES, words);
  }

  private static boolean mayNameWrite(List<String> words, int at) {
    char first = words.get(at).charAt(0);
    boolean isName = Character.isLetter(first) || first == '_' || first == '"' || first > 0x7f;
    boolean hasSchema = at > 0 && words.get(at - 1).equals(".");
    return isName && (hasSchema || !HARMLESS.contains(words.get(at)));
  }
}

package fencedb;

import java.nio.charset.StandardCharsets;
import java.util.Objects;

/** A key with its namespace. */
record Name(String namespace, String key) {
  Name {
    requireText("namespace", namespace);
    requireText("key", key);
  }

  /** The driver would send half a surrogate pair as "?", and so turn two keys into one. */
  static void requireText(String what, String text) {
    if (Objects.requireNonNull(text, what).isEmpty()
        || text.indexOf(0) >= 0
        || !StandardCharsets.UTF_8.newEncoder().canEncode(text)) {
      throw new IllegalArgumentException(
          "the "
              + what
              + " must be non-empty Unicode text without NUL, but is "
              + Text.quoted(text));
    }
  }

  @Override
  public String toString() {
    return Text.quoted(namespace + "/" + key);
  }
}

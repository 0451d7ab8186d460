package written_for_0_6_0;

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Objects;

/** What the programs for 0.6.0 share. Never adapt it to a later release. */
final class Checks {
  static final String URL = System.getProperty("url");

  interface Step {
    void run() throws Exception;
  }

  private Checks() {}

  static void same(Object expected, Object found) {
    if (!Objects.equals(expected, found)) {
      throw new AssertionError("got " + found + ", expected " + expected);
    }
  }

  static <E extends Exception> E thrown(Class<E> kind, Step step) {
    try {
      step.run();
    } catch (Exception e) {
      if (kind.isInstance(e)) {
        return kind.cast(e);
      }
      throw new AssertionError("expected " + kind, e);
    }
    throw new AssertionError("no " + kind);
  }

  static Connection connect() throws SQLException {
    return DriverManager.getConnection(URL);
  }

  /** Returns the first value of the result, from a connection that is not fenced. */
  static String ask(String sql) throws SQLException {
    try (var db = connect();
        var statement = db.createStatement()) {
      return statement.execute(sql) && statement.getResultSet().next()
          ? statement.getResultSet().getString(1)
          : "";
    }
  }

  /** The table is unprotected, so only the wrapper can refuse a write. */
  static void createNotes() throws SQLException {
    ask("CREATE TABLE hooked(note text)");
  }

  static String takeNotes() throws SQLException {
    return ask(
        "WITH taken AS (DELETE FROM hooked RETURNING note)"
            + " SELECT string_agg(note, ' ' ORDER BY note) FROM taken");
  }

  static void depose(String namespace, String key) throws SQLException {
    same("t", ask("SELECT fence.fence_depose('%s', '%s')".formatted(namespace, key)));
  }

  /** Returns the owner's label, if the lease is longer than the default. */
  static String labelOf(String namespace, String key) throws SQLException {
    return ask(
        """
        SELECT label FROM fence.fence_candidates JOIN fence.fence_leases USING (namespace, key)
        WHERE (namespace, key, position) = ('%s', '%s', 0) AND remaining_ms > 30000
        """
            .formatted(namespace, key));
  }
}

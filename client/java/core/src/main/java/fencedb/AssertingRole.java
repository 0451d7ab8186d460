package fencedb;

/**
 * The role with which a transaction has asserted its job. After SET ROLE, the transaction returns
 * to it for the mark, because the new role may not be allowed to call Fence.
 */
final class AssertingRole {
  private static final String ROLES =
      "ARRAY[session_user::text, pg_catalog.current_setting('role')]::text";
  private static final String KEEP =
      "SELECT pg_catalog.set_config('fencedb.roles', " + ROLES + ", true)";
  private static final String BECOME =
      """
      SELECT CASE WHEN session_user <> roles[1]
          THEN pg_catalog.set_config('session_authorization', roles[1], true) END,
        pg_catalog.set_config('role', roles[2], true)
      FROM CAST(%s AS text[]) AS roles\
      """;

  private String roles = "";

  /** Adds the question that goes with the assertion. */
  void addQuestion(RoundTrip trip) {
    trip.add("SELECT " + ROLES, RoundTrip.NO_PARAMETERS, row -> roles = String.valueOf(row));
  }

  /**
   * Adds statements in this role. The application's role then returns, because its deferred
   * triggers run at the COMMIT.
   */
  void addAround(RoundTrip trip, Runnable addStatements) {
    trip.add(KEEP, RoundTrip.NO_PARAMETERS, row -> {});
    trip.add(BECOME.formatted("?"), RoundTrip.text(roles), row -> {});
    addStatements.run();
    trip.add(
        BECOME.formatted("pg_catalog.current_setting('fencedb.roles')"),
        RoundTrip.NO_PARAMETERS,
        row -> {});
  }
}

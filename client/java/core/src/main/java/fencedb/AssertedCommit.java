package fencedb;

import java.sql.SQLException;

/**
 * Commits a transaction in one round trip, together with its owners' last assertions. The driver's
 * own commit would report success after a silent rollback.
 */
final class AssertedCommit {
  private static final String ENDED_EARLY = "the transaction has ended early";
  // Plain SQL cannot raise an error, so a cast fails in its place and prevents the COMMIT.
  private static final String REQUIRE_SAME =
      "SELECT CASE pg_catalog.pg_current_xact_id_if_assigned()::text WHEN ? THEN '0' ELSE '"
          + ENDED_EARLY
          + "' END::integer";
  private static final String STATUS = "SELECT 'status', pg_catalog.pg_xact_status(?::xid8)";

  private AssertedCommit() {}

  static void send(OpenTransaction transaction) throws SQLException {
    if (transaction.connection.isClosed()) {
      throw transaction.explain(
          SqlErrors.error(
              "08003", "the transaction was rolled back, because its connection broke"));
    }
    RoundTrip trip = new RoundTrip();
    String id = transaction.id();
    if (id != null) {
      trip.add(REQUIRE_SAME, RoundTrip.text(id), row -> {});
    }
    transaction.parts.forEach(part -> part.addToCommit(trip));
    trip.add("COMMIT", RoundTrip.NO_PARAMETERS, row -> {});
    transaction.beginCommit();
    try {
      trip.send(transaction.connection);
    } catch (SQLException e) {
      throw explain(transaction, e);
    }
    transaction.parts.forEach(HookedTransaction::committed);
  }

  private static SQLException explain(OpenTransaction transaction, SQLException error) {
    SQLException explained = transaction.explain(error); // This also tells the owners of a loss.
    if (SqlErrors.isBroken(error) && !wasEvicted(transaction, explained)) {
      String message = "the outcome of the COMMIT is unknown, so it may be stored: ";
      return SqlErrors.error(SqlErrors.UNKNOWN_OUTCOME, message + error.getMessage(), error);
    } else if (SqlErrors.stateOf(error).equals("25P02")) {
      String remedy = "put a savepoint around a statement that may fail";
      return SqlErrors.error(
          "25P02", "the transaction was rolled back after an error; " + remedy, error);
    } else if (String.valueOf(error.getMessage()).contains(ENDED_EARLY)) {
      String remedy = "end it only by commit() or rollback() of the connection that Fence follows";
      return SqlErrors.error(
          "2D000", ENDED_EARLY + ", and a part of it may be stored; " + remedy, error);
    }
    return explained;
  }

  /** Asks the server, because the COMMIT may have come before the loss of the key. */
  private static boolean wasEvicted(OpenTransaction transaction, SQLException explained) {
    String id = transaction.id();
    if (id == null || !SqlErrors.stateOf(explained).matches("ZF00[13]")) {
      return false;
    }
    Lease lease = transaction.parts.get(0).hold.lease;
    Session session = lease.session;
    long deadline = session.timing.callDeadline();
    try {
      // A backend sends its last error a moment before it rolls back.
      for (long end = Clock.now() + deadline;
          Clock.now() < end;
          Threads.pause(OpenTransaction.PAUSE)) {
        String status =
            session
                .calls
                .call(lease.name, channel -> channel.query(deadline, STATUS, id))
                .values()
                .get("status");
        if (!"in progress".equals(status)) {
          return "aborted".equals(status);
        }
      }
      return false;
    } catch (FenceException e) {
      return false;
    }
  }
}

package fencedb;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.concurrent.atomic.AtomicBoolean;

/** Tells whether a transaction has written. Its ID does not, because every assertion takes one. */
final class WriteLocks {
  // A table that the transaction has dropped has no row in pg_class.
  private static final String QUESTION =
      """
      SELECT 1 FROM pg_catalog.pg_locks AS l
      WHERE l.pid = pg_catalog.pg_backend_pid() AND l.locktype = 'relation'
        AND l.mode NOT IN ('AccessShareLock', 'RowShareLock', 'SIReadLock')
        AND NOT EXISTS (SELECT FROM pg_catalog.pg_class AS c WHERE c.oid = l.relation
          AND (c.relkind IN ('i', 'I', 'S', 't')
            OR c.relnamespace = pg_catalog.to_regnamespace('fence_internal')))
      LIMIT 1\
      """;

  private WriteLocks() {}

  /** Asks the server, which fails if the transaction is aborted. */
  static boolean areHeldBy(Connection connection) throws SQLException {
    var areHeld = new AtomicBoolean();
    RoundTrip trip = new RoundTrip();
    trip.add(QUESTION, RoundTrip.NO_PARAMETERS, row -> areHeld.set(row != null));
    trip.send(connection);
    return areHeld.get();
  }
}

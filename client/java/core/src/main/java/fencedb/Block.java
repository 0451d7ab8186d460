package fencedb;

import java.sql.Connection;
import java.sql.SQLException;
import org.jspecify.annotations.Nullable;

/** The code that runs as the owner of a key. */
record Block(Lease lease) {
  static Block enter(Lease lease, boolean isJob) {
    return new Block(lease);
  }

  static @Nullable Lease held(Session session, Name name) {
    return null;
  }

  Owner owner() {
    return new Owner(this);
  }

  void finish(Connection connection) throws SQLException {
    throw new SQLException("no connection follows the owner");
  }

  void exit(@Nullable Throwable failure) {
    lease.release();
  }
}

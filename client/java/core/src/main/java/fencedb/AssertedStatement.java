package fencedb;

import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import org.jspecify.annotations.Nullable;

/** Runs one call of the application in a transaction: it asserts the owners first, then sends. */
final class AssertedStatement {
  /** The application's call, on the wrapped object. */
  interface Call {
    @Nullable Object call() throws SQLException;
  }

  private AssertedStatement() {}

  static @Nullable Object execute(
      OpenTransaction transaction, Control control, @Nullable Statement statement, Call call)
      throws SQLException {
    for (HookedTransaction part : transaction.parts) {
      if (part.isUndoneBy(control)) {
        part.beforeRollback();
      }
    }
    transaction.beginStatement(statement);
    try {
      prepare(transaction, control);
      Object result = call.call();
      transaction.follow(
          result instanceof Savepoint set ? Control.of(control.kind(), set) : control);
      return result;
    } catch (SQLException e) {
      throw transaction.explain(e);
    } finally {
      transaction.endStatement();
    }
  }

  private static void prepare(OpenTransaction transaction, Control control) throws SQLException {
    switch (control.kind()) {
      case STATEMENT, FETCH, SAVEPOINT, ROLE -> {
        RoundTrip trip = new RoundTrip();
        transaction.parts.forEach(part -> part.addAssertionIfDue(trip));
        try {
          trip.send(transaction.connection);
        } catch (SQLException e) {
          // With these classes of SQLSTATE, the database lacks Fence, or the role lacks the grant.
          throw SqlErrors.stateOf(e).matches("(3F|42).*") ? HookedConnection.refusedByHook(e) : e;
        }
      }
      default -> {} // SET and LOCK go first, because an assertion takes the snapshot.
    }
  }
}

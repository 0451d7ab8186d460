package fencedb.spring;

import fencedb.Fence;
import java.sql.SQLException;
import java.util.List;
import org.springframework.jdbc.UncategorizedSQLException;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;

/** The Spring transaction that is open when a block begins. */
final class CallersTransaction {
  private static final String ELSEWHERE =
      "the caller's transaction is not on Fence's DataSource, so it cannot be fenced; take the key"
          + " outside that transaction, or check fence.data-source";

  private CallersTransaction() {}

  /** Asserts the current owners in it, because JPA may send the block's writes only at its end. */
  static void enlist() {
    if (!TransactionSynchronizationManager.isActualTransactionActive()) {
      return;
    }
    boolean enlisted = false;
    for (ConnectionHolder holder : connections()) {
      try {
        if (Fence.enlist(holder.getConnection())) {
          enlisted = true;
        } else {
          // Spring also binds the connection of a DataSource that takes no part in the transaction.
          Assert.state(holder.getConnection().getAutoCommit(), ELSEWHERE);
        }
      } catch (SQLException e) {
        throw new UncategorizedSQLException("fencing the caller's transaction", null, e);
      }
    }
    Assert.state(enlisted, ELSEWHERE);
  }

  /** A caller that catches a refusal must not commit the changes that were refused. */
  static void markForRollback() {
    if (TransactionSynchronizationManager.isActualTransactionActive()) {
      connections().forEach(ConnectionHolder::setRollbackOnly);
    }
  }

  /** Returns the connections that Spring has bound to this thread. */
  static List<ConnectionHolder> connections() {
    return TransactionSynchronizationManager.getResourceMap().values().stream()
        .filter(ConnectionHolder.class::isInstance)
        .map(ConnectionHolder.class::cast)
        .filter(holder -> holder.getConnectionHandle() != null)
        .toList();
  }
}

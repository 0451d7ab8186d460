package fencedb;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * What happens around each call on one connection. It decides anew each time, as blocks come and
 * go.
 */
final class Guard {
  /** The application's call, on the wrapped object. */
  interface Call {
    @Nullable Object call() throws SQLException;
  }

  private final Connection connection;
  // Threads may share a connection, and no call may slip into another's added transaction.
  private final ReentrantLock lock = new ReentrantLock();
  private volatile @Nullable Transaction transaction;
  private volatile boolean hasBroken; // in an owner's transaction, which the server rolls back

  Guard(Connection connection) {
    this.connection = connection;
  }

  /** Makes the call as it is, or the other one if it concerns an owner. */
  private @Nullable Object either(Call call, Call fenced) throws SQLException {
    lock.lock();
    try {
      return isConcerned() ? fenced.call() : call.call();
    } finally {
      lock.unlock();
    }
  }

  /** Of several guards, the innermost acts. To ask earlier would make a lazy proxy connect. */
  private boolean isConcerned() throws SQLException {
    return transaction != null
        || (!Block.current().isEmpty()
            && (connection.isClosed() || !connection.isWrapperFor(Guard.class)));
  }

  /** A call that runs SQL of the application, which is read only if it concerns an owner. */
  @Nullable Object execute(Supplier<Control> text, @Nullable Statement statement, Call call)
      throws SQLException {
    return either(call, () -> fence(text.get(), statement, call));
  }

  private @Nullable Object fence(Control control, @Nullable Statement statement, Call call)
      throws SQLException {
    switch (control.kind()) {
      case BEGIN, COMMIT, ROLLBACK, MIXED ->
          throw reject(
              "an owner cannot send BEGIN, COMMIT or ROLLBACK as SQL, or mix transaction control"
                  + " with other statements; use the methods of Connection");
      case SETTING, SET_TRANSACTION, RELEASE, ROLLBACK_TO -> {
        Transaction open = transaction; // these store nothing, and a clean-up needs them
        return open == null ? call.call() : open.execute(control, statement, call);
      }
      default -> require();
    }
    if (transaction != null || !connection.getAutoCommit()) {
      return join().execute(control, statement, call);
    }
    requireNoBegin();
    return control.kind() == Control.Kind.STATEMENT ? alone(control, statement, call) : call.call();
  }

  /** Gives an autocommit statement a transaction of its own. */
  private @Nullable Object alone(Control control, @Nullable Statement statement, Call call)
      throws SQLException {
    // In a transaction, a fetch size would open a cursor, which the commit would close.
    int fetchSize = statement == null ? 0 : statement.getFetchSize();
    connection.setAutoCommit(false);
    try {
      setFetchSize(statement, 0);
      Object result = join().execute(control, statement, call);
      commitAsserted();
      return result;
    } catch (RuntimeException | Error e) {
      failJobs();
      throw e;
    } finally {
      if (transaction != null) {
        rollBackOrAbort();
      }
      attempt(() -> connection.setAutoCommit(true));
      attempt(() -> setFetchSize(statement, fetchSize));
    }
  }

  private static void setFetchSize(@Nullable Statement statement, int rows) throws SQLException {
    if (statement != null) {
      statement.setFetchSize(rows);
    }
  }

  /** A call that can write only inside a transaction, as to a large object. */
  @Nullable Object write(Call call) throws SQLException {
    return either(
        call,
        () ->
            transaction == null && connection.getAutoCommit() && !isInTransaction()
                ? call.call()
                : fence(Control.STATEMENT, null, call));
  }

  /** A call that may run more of an open cursor's query. */
  @Nullable Object fetch(Call call) throws SQLException {
    return either(
        call,
        () ->
            transaction != null || isInTransaction()
                ? fence(Control.FETCH, null, call)
                : call.call());
  }

  /** The hook cannot see what the driver's own objects send, so the assertion must come first. */
  @Nullable Object unwrap(Call call) throws SQLException {
    Object unwrapped = pass(call);
    return either(
        () -> unwrapped,
        () -> {
          if (transaction == null && connection.getAutoCommit()) {
            throw Transaction.error(
                "25P01",
                "an owner cannot unwrap in autocommit, where nothing would fence its writes;"
                    + " begin a transaction, or use Fence.unfenced");
          }
          return fence(Control.STATEMENT, null, () -> unwrapped);
        });
  }

  void enlist() throws SQLException {
    write(
        () -> {
          Transaction open = transaction;
          if (open != null) {
            for (Block block : Block.current()) {
              open.join(block).enlist();
            }
          }
          return null;
        });
  }

  /** A call that stores nothing. It may still be the first to meet an eviction. */
  @Nullable Object pass(Call call) throws SQLException {
    try {
      return call.call();
    } catch (SQLException e) {
      Transaction open = transaction;
      if (open == null && hasBroken) {
        require();
      }
      throw open == null ? e : open.explain(e);
    }
  }

  /** Either commit() or setAutoCommit(true). */
  @Nullable Object commit(Call call) throws SQLException {
    return either(
        call,
        () -> {
          if (transaction == null && (connection.getAutoCommit() || !isInTransaction())) {
            return call.call();
          }
          commitAsserted();
          attempt(call::call); // it sends nothing, but a pool keeps track
          return null;
        });
  }

  private void commitAsserted() throws SQLException {
    boolean hasCommitted = false;
    String sqlState = "";
    try {
      require();
      join().commit();
      hasCommitted = true;
    } catch (SQLException e) {
      sqlState = Transaction.stateOf(e);
      if (e.getCause() instanceof FenceException.Refused refusal) {
        throw new SQLException(
            "the transaction was rolled back: " + e.getMessage(), e.getSQLState(), refusal);
      }
      throw e;
    } finally {
      if (hasCommitted) {
        end();
      } else {
        fail(sqlState);
        rollBackOrAbort();
      }
    }
  }

  /** A transaction that is left open would be committed by the next setAutoCommit(true). */
  private void rollBackOrAbort() {
    try {
      rollBack(
          () -> {
            connection.rollback();
            return null;
          });
    } catch (SQLException e) {
      attempt(() -> connection.abort(Runnable::run));
    }
  }

  /** A broken connection has rolled back, and its error would hide the one that says why. */
  @Nullable Object rollBack(Call call) throws SQLException {
    lock.lock();
    Transaction open = transaction;
    try {
      if (open != null) {
        open.assertions.forEach(Assertion::beforeRollback);
      }
      return call.call();
    } catch (SQLException e) {
      hasBroken |= open != null && Transaction.isBroken(e);
      if (!hasBroken) {
        throw e;
      }
      return null;
    } finally {
      try {
        end();
      } finally {
        lock.unlock();
      }
    }
  }

  /** Neither an abort nor another thread's close may wait for the statement that it is to end. */
  @Nullable Object close(Call call, boolean isAbort) throws SQLException {
    if (!isAbort && !lock.isLocked()) {
      return rollBack(call);
    }
    call.call();
    Transaction open = transaction;
    if (open != null) {
      attempt(() -> connection.abort(Runnable::run));
      rollBackOrAbort();
    }
    return null;
  }

  boolean hasBroken() {
    return hasBroken;
  }

  private void require() throws SQLException {
    for (Block block : Block.current()) {
      block.require();
    }
    Transaction open = transaction;
    if (open != null) {
      open.require();
    }
  }

  private void requireNoBegin() throws SQLException {
    if (isInTransaction()) {
      throw reject(
          "an owner cannot use a transaction that BEGIN has opened as SQL; use"
              + " setAutoCommit(false)");
    }
  }

  /** JDBC has no such question, but forbids this call in a transaction. It sends nothing. */
  private boolean isInTransaction() {
    try {
      connection.setReadOnly(connection.isReadOnly());
      return false;
    } catch (SQLException e) {
      return true;
    }
  }

  private Transaction join() throws SQLException {
    Transaction open = transaction;
    if (open == null) {
      transaction = open = new Transaction(connection);
    }
    for (Block block : Block.current()) {
      open.join(block);
    }
    return open;
  }

  private void fail(String sqlState) {
    Transaction open = transaction;
    if (open != null) {
      open.failed(sqlState);
    }
  }

  private void end() {
    Transaction open = transaction;
    transaction = null;
    if (open != null) {
      open.end();
    }
  }

  private static SQLException reject(String message) {
    failJobs();
    return Transaction.error("25000", message);
  }

  /** What could not even be sent may have been a write. */
  static void failJobs() {
    for (Block block : Block.current()) {
      if (block.hold.job != null) {
        block.hold.job.fail();
      }
    }
  }

  static void attempt(Fence.Action<SQLException> action) {
    try {
      action.run();
    } catch (SQLException ignored) {
      // The outcome is decided, and the next call will find that the connection is closed.
    }
  }
}

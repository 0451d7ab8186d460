package fencedb;

import fencedb.AssertedStatement.Call;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * What the hook knows of one connection. For each call, it decides anew whether the call concerns
 * an owner and which transaction it belongs to, because blocks come and go.
 */
final class HookedConnection {
  // In a transaction, VACUUM fails with the first, and a procedure that commits with the second.
  private static final Set<String> NEEDS_AUTOCOMMIT = Set.of("25001", "2D000");

  private final Connection connection;
  // Threads may share a connection, and no call may slip into another's added transaction.
  private final ReentrantLock lock = new ReentrantLock();
  private volatile @Nullable OpenTransaction transaction;
  // The connection has broken in an owner's transaction, so the server rolls that back.
  private volatile boolean hasBroken;

  HookedConnection(Connection connection) {
    this.connection = connection;
  }

  /** Makes the fenced call if an owner is concerned, and otherwise the plain one. */
  private @Nullable Object either(Call call, Call fenced) throws SQLException {
    lock.lock();
    try {
      return isConcerned() ? fenced.call() : call.call();
    } catch (SQLException e) {
      CurrentBlock.jobs().forEach(job -> job.statementFailed(SqlErrors.stateOf(e)));
      throw e;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Of several hooks on one connection, only the innermost acts. This asks for it only inside a
   * block, because the question makes a lazy proxy connect.
   */
  private boolean isConcerned() throws SQLException {
    return transaction != null
        || (!CurrentBlock.all().isEmpty()
            && (connection.isClosed() || !connection.isWrapperFor(HookedConnection.class)));
  }

  /** Runs SQL of the application. The text is parsed only if an owner is concerned. */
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
        OpenTransaction open = transaction; // These store nothing, and a clean-up needs them.
        return open == null
            ? call.call()
            : AssertedStatement.execute(open, control, statement, call);
      }
      default -> require();
    }
    if (transaction != null || !connection.getAutoCommit()) {
      return AssertedStatement.execute(join(), control, statement, call);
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
      transaction = new OpenTransaction(connection, true);
      Object result = AssertedStatement.execute(join(), control, statement, call);
      commitAsserted();
      return result;
    } catch (SQLException e) {
      throw NEEDS_AUTOCOMMIT.contains(SqlErrors.stateOf(e)) ? refusedByHook(e) : e;
    } finally {
      if (transaction != null) {
        rollBackOrAbort();
      }
      SqlErrors.attempt(() -> connection.setAutoCommit(true));
      SqlErrors.attempt(() -> setFetchSize(statement, fetchSize));
    }
  }

  private static void setFetchSize(@Nullable Statement statement, int rows) throws SQLException {
    if (statement != null) {
      statement.setFetchSize(rows);
    }
  }

  /** Makes a call that can write only inside a transaction, as to a large object. */
  @Nullable Object write(Call call) throws SQLException {
    return either(
        call,
        () ->
            transaction == null
                    && connection.getAutoCommit()
                    && !PgjdbcAdapter.isInTransaction(connection)
                ? call.call()
                : fence(Control.STATEMENT, null, call));
  }

  /** Makes a call that may run more of an open cursor's query. */
  @Nullable Object fetch(Call call) throws SQLException {
    return either(
        call,
        () ->
            transaction != null || PgjdbcAdapter.isInTransaction(connection)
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
            throw SqlErrors.error(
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
          OpenTransaction open = transaction;
          if (open != null) {
            for (CurrentBlock block : CurrentBlock.all()) {
              open.join(block).enlist();
            }
          }
          return null;
        });
  }

  /** Makes the open transaction the job's own. This sends nothing. */
  void finishAtCommit(CurrentBlock block) throws SQLException {
    Job job = block.job();
    block.require();
    lock.lock();
    try {
      Job.requireTransaction(connection);
      job.finishAtCommit(join().join(block));
    } finally {
      lock.unlock();
    }
  }

  /** Makes a call that stores nothing. It may still be the first to meet an eviction. */
  @Nullable Object pass(Call call) throws SQLException {
    try {
      return call.call();
    } catch (SQLException e) {
      OpenTransaction open = transaction;
      if (open == null && hasBroken) {
        require();
      }
      throw open == null ? e : open.explain(e);
    }
  }

  /** Commits in place of the driver's commit() or setAutoCommit(true). */
  @Nullable Object commit(Call call) throws SQLException {
    return either(
        call,
        () -> {
          if (transaction == null
              && (connection.getAutoCommit() || !PgjdbcAdapter.isInTransaction(connection))) {
            return call.call();
          }
          commitAsserted();
          SqlErrors.attempt(call::call); // The driver sends nothing, but a pool keeps track.
          return null;
        });
  }

  private void commitAsserted() throws SQLException {
    boolean hasCommitted = false;
    try {
      require();
      AssertedCommit.send(join());
      hasCommitted = true;
    } catch (SQLException e) {
      if (e.getCause() instanceof FenceException.Refused refusal) {
        throw new SQLException(
            "the transaction was rolled back: " + e.getMessage(), e.getSQLState(), refusal);
      }
      throw e;
    } finally {
      if (hasCommitted) {
        end();
      } else {
        rollBackOrAbort();
      }
    }
  }

  /** Ends the transaction in any case, because the next setAutoCommit(true) would commit it. */
  private void rollBackOrAbort() {
    try {
      rollBack(
          () -> {
            connection.rollback();
            return null;
          });
    } catch (SQLException e) {
      SqlErrors.attempt(() -> connection.abort(Runnable::run));
    }
  }

  /** Rolls back. A broken connection's error is dropped, because it would hide the first error. */
  @Nullable Object rollBack(Call call) throws SQLException {
    lock.lock();
    OpenTransaction open = transaction;
    try {
      if (open != null) {
        open.parts.forEach(HookedTransaction::beforeRollback);
      }
      return call.call();
    } catch (SQLException e) {
      hasBroken |= open != null && SqlErrors.isBroken(e);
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
    OpenTransaction open = transaction;
    if (open != null) {
      SqlErrors.attempt(() -> connection.abort(Runnable::run));
      rollBackOrAbort();
    }
    return null;
  }

  boolean hasBroken() {
    return hasBroken;
  }

  private void require() throws SQLException {
    for (CurrentBlock block : CurrentBlock.all()) {
      block.require();
    }
    OpenTransaction open = transaction;
    if (open != null) {
      open.require();
    }
  }

  private void requireNoBegin() throws SQLException {
    if (PgjdbcAdapter.isInTransaction(connection)) {
      throw reject(
          "an owner cannot use a transaction that BEGIN has opened as SQL; use"
              + " setAutoCommit(false)");
    }
  }

  private OpenTransaction join() throws SQLException {
    OpenTransaction open = transaction;
    if (open == null) {
      transaction = open = new OpenTransaction(connection, false);
    }
    for (CurrentBlock block : CurrentBlock.all()) {
      open.join(block);
    }
    return open;
  }

  private void end() {
    OpenTransaction open = transaction;
    transaction = null;
    if (open != null) {
      open.end();
    }
  }

  private static SQLException reject(String message) {
    return refusedByHook(SqlErrors.error("25000", message));
  }

  /** Keeps the current jobs due, because the statement would have run without the hook. */
  static SQLException refusedByHook(SQLException error) {
    CurrentBlock.jobs().forEach(job -> job.statementRefused(Errors.describe(error)));
    return error;
  }
}

package fencedb.spring;

import static org.hibernate.bytecode.enhance.spi.LazyPropertyInitializer.UNFETCHED_PROPERTY;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.function.Consumer;
import org.hibernate.CacheMode;
import org.hibernate.Filter;
import org.hibernate.FlushMode;
import org.hibernate.Session;
import org.hibernate.bytecode.enhance.spi.LazyPropertyInitializer;
import org.hibernate.engine.spi.EntityKey;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.exception.SQLGrammarException;
import org.hibernate.internal.FilterImpl;
import org.hibernate.persister.entity.EntityPersister;
import org.jspecify.annotations.Nullable;
import org.springframework.dao.InvalidDataAccessResourceUsageException;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A second session, which reads rows again as the caller's session would read them. */
final class Copies implements AutoCloseable {
  private static final int BATCH_SIZE = 256;

  final Rounding rounding;
  private final Session caller;
  private final Connection connection;
  private final SessionImplementor session;

  private Copies(Session caller, Connection connection) {
    this.caller = caller;
    this.connection = connection;
    rounding = new Rounding(connection);
    session = (SessionImplementor) caller.sessionWithOptions().connection(connection).openSession();
    session.setCacheMode(CacheMode.IGNORE);
    session.setHibernateFlushMode(FlushMode.MANUAL);
    // The caller may have disabled a filter that every new session has.
    List.copyOf(session.getLoadQueryInfluencers().getEnabledFilterNames())
        .forEach(session::disableFilter);
    var filters = ((SessionImplementor) caller).getLoadQueryInfluencers();
    filters.getEnabledFilterNames().forEach(name -> enable(caller.getEnabledFilter(name)));
  }

  private void enable(Filter original) {
    Filter filter = session.enableFilter(original.getName());
    for (var parameter : ((FilterImpl) original).getParameters().entrySet()) {
      if (parameter.getValue() instanceof Collection<?> values) {
        filter.setParameterList(parameter.getKey(), values);
      } else {
        filter.setParameter(parameter.getKey(), parameter.getValue());
      }
    }
  }

  /**
   * Reads on the caller's connection, which sees the caller's own writes and need not wait for a
   * full pool. It reads in a transaction, because a large object needs one. It ends a transaction
   * that it has begun, because the next one could not set its isolation level otherwise.
   */
  static void read(Session caller, Consumer<Copies> reader) {
    caller.doWork(
        connection -> {
          boolean isAutoCommit = connection.getAutoCommit();
          boolean begins = mayBegin(caller, connection);
          if (begins) {
            connection.setAutoCommit(false);
          }
          try (var copies = new Copies(caller, connection)) {
            reader.accept(copies);
          } finally {
            if (begins) {
              connection.rollback();
              connection.setAutoCommit(isAutoCommit);
            }
          }
        });
  }

  /**
   * Whether the connection is known to have no open transaction, so that a rollback loses nothing.
   */
  private static boolean mayBegin(Session caller, Connection connection) throws SQLException {
    if (!connection.getAutoCommit()
        && (((SessionImplementor) caller).isTransactionInProgress()
            || TransactionSynchronizationManager.isActualTransactionActive()
            || !connection.getMetaData().getDatabaseProductName().equals("PostgreSQL"))) {
      return false;
    }
    try {
      // JDBC has no such question, but pgjdbc refuses this call in a transaction, and sends
      // nothing.
      connection.setReadOnly(connection.isReadOnly());
      return true;
    } catch (SQLException e) {
      return false;
    }
  }

  /** Opens an empty session. A batch reorders callbacks, so a callback's result needs one. */
  Copies alone() {
    return new Copies(caller, connection);
  }

  /** Makes the later loads of these rows, and of their collections, share their queries. */
  void expect(List<EntityKey> keys) {
    session.setFetchBatchSize(BATCH_SIZE);
    keys.forEach(session.getPersistenceContext().getBatchFetchQueue()::addBatchLoadableEntityKey);
  }

  /** Returns a row's entity, or null if the row is gone. */
  @Nullable Object load(EntityPersister persister, Object id) {
    try {
      Object copy = session.immediateLoad(persister.getEntityName(), id);
      return persister.isInstance(copy) ? copy : null;
    } catch (SQLGrammarException e) {
      throw new InvalidDataAccessResourceUsageException(
          "Fence cannot read the entity "
              + persister.getEntityName()
              + " again, which is from before the key; if it only holds the result of a native"
              + " query, detach it before you take the key, or use a record instead: "
              + e.getSQLException().getMessage(),
          e);
    }
  }

  /** Returns a row's values, even if a restriction or a filter hides it, or null if it is gone. */
  Object @Nullable [] row(EntityPersister persister, Object id) {
    return persister.getDatabaseSnapshot(id, session);
  }

  /** Returns a copy's property, also if bytecode enhancement has left it unfetched. */
  @SuppressWarnings("ReferenceEquality")
  @Nullable Object value(EntityPersister persister, Object copy, int index) {
    Object value = persister.getValue(copy, index);
    return value == UNFETCHED_PROPERTY
        ? ((LazyPropertyInitializer) persister)
            .initializeLazyProperty(persister.getPropertyNames()[index], copy, session)
        : value;
  }

  /** Returns a copy's property as its row has it, whatever a callback has made of that. */
  @Nullable Object stored(EntityPersister persister, Object copy, int index) {
    Object value = value(persister, copy, index);
    Object[] loaded = session.getPersistenceContext().getEntry(copy).getLoadedState();
    return loaded == null ? value : loaded[index];
  }

  /** Returns the indexes of the properties that an entity has read, without Hibernate's own. */
  @SuppressWarnings("ReferenceEquality")
  static List<Integer> properties(EntityPersister persister, Object[] values) {
    List<Integer> indexes = new ArrayList<>();
    for (int i = 0; i < values.length; i++) {
      String name = persister.getPropertyNames()[i];
      if (values[i] != UNFETCHED_PROPERTY && !(name.startsWith("_") && name.endsWith("Backref"))) {
        indexes.add(i);
      }
    }
    return indexes;
  }

  @Override
  public void close() {
    session.close();
  }
}

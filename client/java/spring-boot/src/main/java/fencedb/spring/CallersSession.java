package fencedb.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import org.hibernate.CacheMode;
import org.hibernate.Hibernate;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.engine.spi.Status;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * A session of Hibernate that is open when a block begins, as under open-in-view. What has changed
 * in the rows is copied into its entities. Clearing it would detach those that the caller still
 * uses, and a refresh would drop unsaved changes and run callbacks again.
 */
final class CallersSession {
  private CallersSession() {}

  /** Returns the sessions that Spring has bound to this thread. */
  static List<SessionImplementor> all() {
    return TransactionSynchronizationManager.getResourceMap().values().stream()
        .flatMap(resource -> sessionOf(resource).stream())
        .toList();
  }

  private static Optional<SessionImplementor> sessionOf(Object resource) {
    try {
      return resource instanceof EntityManagerHolder holder
              && holder.getEntityManager().getDelegate() instanceof SessionImplementor session
          ? Optional.of(session)
          : Optional.empty();
    } catch (IllegalStateException e) {
      return Optional.empty(); // The session is closed or stateless.
    }
  }

  static void markForRollback() {
    all().stream()
        .filter(SessionImplementor::isTransactionInProgress)
        .forEach(SessionImplementor::markForRollbackOnly);
  }

  static void updateAll() {
    all().forEach(CallersSession::update);
  }

  private static void update(SessionImplementor session) {
    var states = new States(session);
    var replaced = new ReplacedValues();
    List<LoadedEntity> entities =
        Stream.of(session.getPersistenceContext().reentrantSafeEntityEntries())
            .filter(one -> hasRow(one.getValue()) && Hibernate.isInitialized(one.getKey()))
            .map(one -> new LoadedEntity(session, states, replaced, one.getKey(), one.getValue()))
            .toList();
    if (entities.isEmpty()) {
      return;
    }
    Copies.read(
        session,
        copies -> {
          // Nothing changes until all is decided, or else a second attempt could pass.
          copies.expect(entities.stream().map(one -> one.entry.getEntityKey()).toList());
          entities.forEach(one -> one.compare(copies));
          if (entities.stream().anyMatch(LoadedEntity::differs)) {
            apply(session, entities, DerivedValues.plan(states, entities, copies));
            replaced.checkAtEachFlush(session);
          }
        });
  }

  private static boolean hasRow(EntityEntry entry) {
    return entry.isExistsInDatabase()
        && (entry.getStatus() == Status.MANAGED || entry.getStatus() == Status.READ_ONLY);
  }

  /** What loads entities comes last, because their callbacks and hash codes may read the others. */
  private static void apply(
      SessionImplementor session, List<LoadedEntity> entities, List<Runnable> derived) {
    CacheMode before = session.getCacheMode();
    session.setCacheMode(CacheMode.IGNORE);
    try {
      entities.forEach(LoadedEntity::copyPlainValues);
      derived.forEach(Runnable::run);
      List<Object> collections = new ArrayList<>();
      entities.forEach(one -> collections.addAll(one.copyAssociations()));
      collections.forEach(Hibernate::initialize);
    } finally {
      session.setCacheMode(before);
    }
  }
}

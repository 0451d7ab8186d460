package fencedb.spring;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.hibernate.CacheMode;
import org.hibernate.FlushMode;
import org.hibernate.Hibernate;
import org.hibernate.HibernateException;
import org.hibernate.Version;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.CascadingActions;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.Type;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * A session of Hibernate that is open when a block begins, as under open-in-view. Its changed
 * entities are refreshed in place, because clearing it would detach those that the caller still
 * uses.
 */
final class CallersSession {
  private static final int MAX_ENTITIES = 20; // Each costs queries while the key is held.

  private record Loaded(Object entity, EntityEntry entry) {
    boolean isVersioned() {
      return entry.getPersister().isVersioned();
    }

    boolean cascades() {
      return Stream.of(entry.getPersister().getPropertyCascadeStyles())
          .anyMatch(style -> style.doCascade(CascadingActions.REFRESH));
    }
  }

  private record Compared(Loaded one, List<?> values, boolean isSame, KeptCollections kept) {}

  private final SessionImplementor session;
  private final List<Loaded> all;
  private final List<Loaded> stale;

  private CallersSession(SessionImplementor session) {
    this.session = session;
    all =
        Stream.of(session.getPersistenceContext().reentrantSafeEntityEntries())
            .filter(one -> Hibernate.isInitialized(one.getKey()))
            .map(one -> new Loaded(one.getKey(), one.getValue()))
            .toList();
    // A refresh would hide the conflict that a version is there to report.
    stale = all.stream().filter(one -> !one.isVersioned()).toList();
  }

  /** Refreshes a resource of the thread if it is a session. Returns what has prevented that. */
  static Optional<String> refresh(Object resource) {
    return sessionOf(resource).flatMap(session -> new CallersSession(session).refreshIfSafe());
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

  private Optional<String> refreshIfSafe() {
    if (stale.isEmpty()) {
      return Optional.empty();
    } else if (TransactionSynchronizationManager.isActualTransactionActive()
        || session.isTransactionInProgress()) {
      return Optional.of("the caller is in a transaction");
    } else if (stale.size() > MAX_ENTITIES) {
      return Optional.of("there are more than " + MAX_ENTITIES);
    } else if (all.stream().anyMatch(this::isChanged) || session.isDirty()) {
      return Optional.of("the session has unsaved changes");
    } else if (stale.size() < all.size() && stale.stream().anyMatch(Loaded::cascades)) {
      return Optional.of("that might cascade to an entity with a version");
    }
    List<Compared> compared = new ArrayList<>();
    // With a connection of its own, the second session could wait for a full pool.
    try (var copies =
        (SessionImplementor) session.sessionWithOptions().connection().openSession()) {
      copies.setCacheMode(CacheMode.IGNORE);
      // A copy must never be stored. Hibernate 7 flushes it with the caller's session in any flush
      // mode, and Hibernate 6 cannot load an array of elements into a read-only entity.
      copies.setHibernateFlushMode(FlushMode.MANUAL);
      copies.setDefaultReadOnly(!Version.getVersionString().startsWith("6."));
      for (Loaded one : stale) {
        EntityPersister persister = one.entry.getPersister();
        Object copy = copies.immediateLoad(persister.getEntityName(), one.entry.getId());
        if (copy == null) { // Its refresh would detach it, and a merge would then insert it again.
          return Optional.of("the row of one has been deleted");
        }
        var comparison = new Comparison(session, copies);
        Object[] values = persister.getValues(one.entity);
        boolean isSame =
            comparison.areSame(
                one.entity, persister.getPropertyTypes(), values, persister.getValues(copy));
        compared.add(new Compared(one, Arrays.asList(values), isSame, comparison.kept));
      }
    } catch (HibernateException e) {
      if (e.getCause() instanceof SQLException cause && "25P01".equals(cause.getSQLState())) {
        return Optional.of("one has a large object, which only a transaction can read");
      }
      throw e;
    }
    if (!compared.stream().allMatch(Compared::isSame)) {
      refreshChanged(compared);
    }
    return Optional.empty();
  }

  private void refreshChanged(List<Compared> compared) {
    // Children come first, because their parent's @PostLoad may read them.
    compared.sort(Comparator.comparing(each -> each.one.cascades()));
    compared.stream().filter(each -> !each.isSame).forEach(this::refreshAlone);
    compared.stream().filter(each -> each.kept.dropBroken()).forEach(this::refreshAlone);
    var replaced = new ReplacedValues(session);
    for (Compared each : compared) {
      replaced.remember(each.one.entity, each.one.entry.getPersister(), each.values, each.isSame);
    }
    replaced.checkAtEachFlush();
    new DerivedValues(session, entities(compared, each -> true))
        .update(
            entities(compared, each -> each.one.cascades()),
            entities(compared, each -> !each.isSame));
  }

  private static List<Object> entities(List<Compared> compared, Predicate<Compared> isChosen) {
    return compared.stream().filter(isChosen).map(each -> each.one.entity).toList();
  }

  /** Hibernate 6 would cascade the refresh, and so detach the collections of other entities. */
  private void refreshAlone(Compared each) {
    Object entity = each.one.entity;
    String name = each.one.entry.getPersister().getEntityName();
    var isFirst = new AtomicBoolean(true);
    each.kept.hideDuring(
        () -> session.asEventSource().refresh(name, entity, reached -> isFirst.getAndSet(false)));
  }

  /** This comes before isDirty, which in Hibernate 6 persists children that may be incomplete. */
  private boolean isChanged(Loaded one) {
    Object[] loaded = one.entry.getLoadedState(); // It is null for a read-only entity.
    EntityPersister persister = one.entry.getPersister();
    Object[] values = persister.getValues(one.entity);
    for (int i = 0; i < values.length; i++) {
      Type type = persister.getPropertyTypes()[i];
      // Hibernate compares associations by ID, so it would miss a new entity that has none yet.
      boolean mayRefer = type.isAssociationType() || type.isComponentType();
      if ((values[i] instanceof PersistentCollection<?> many && many.isDirty())
          || (mayRefer && loaded != null && !type.isSame(loaded[i], values[i]))) {
        return true;
      }
    }
    return loaded != null && persister.findDirty(values, loaded, one.entity, session) != null;
  }
}

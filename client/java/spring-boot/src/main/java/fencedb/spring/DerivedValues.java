package fencedb.spring;

import static org.hibernate.bytecode.enhance.spi.LazyPropertyInitializer.UNFETCHED_PROPERTY;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Set;
import java.util.function.Predicate;
import org.hibernate.Hibernate;
import org.hibernate.engine.spi.CascadingActions;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostLoadEvent;
import org.hibernate.event.spi.PostLoadEventListener;
import org.hibernate.type.CollectionType;
import org.hibernate.type.ComponentType;
import org.hibernate.type.Type;
import org.jspecify.annotations.Nullable;

/**
 * Runs a parent's {@code @PostLoad} again after a refresh of entities that it may have read. A
 * refresh of the parent would do that too, but would also load all that the parent cascades to. The
 * session could then have too many entities for the next method's refresh.
 */
final class DerivedValues {
  private record Link(Object target, boolean cascades, boolean isInCollection) {}

  private final SessionImplementor session;
  private final IdentityHashMap<Object, List<Link>> links = new IdentityHashMap<>();

  DerivedValues(SessionImplementor session, List<Object> entities) {
    this.session = session;
    entities.forEach(entity -> links.put(entity, new ArrayList<>()));
    for (Object entity : entities) {
      var persister = entryOf(entity).getPersister();
      Object[] values = persister.getValues(entity);
      for (int i = 0; i < values.length; i++) {
        boolean cascades =
            persister.getPropertyCascadeStyles()[i].doCascade(CascadingActions.REFRESH);
        link(entity, persister.getPropertyTypes()[i], values[i], cascades, false);
      }
    }
  }

  /** Updates the parents that refer to a changed entity, directly or through others. */
  void update(List<Object> parents, List<Object> changed) {
    // A parent reaches more than its children do, unless they cascade back to it.
    Comparator<Object> childrenFirst =
        Comparator.comparingInt(one -> reached(one, Link::cascades).size())
            .thenComparingInt(one -> reached(one, Link::isInCollection).size());
    parents.stream()
        .filter(one -> readsAny(one, changed))
        .sorted(childrenFirst)
        .forEach(this::runPostLoad);
  }

  private boolean readsAny(Object parent, List<Object> changed) {
    Set<Object> others = reached(parent, link -> true);
    others.remove(parent);
    // Hibernate may have called a refreshed parent's @PostLoad before that of its new child.
    return changed.stream().anyMatch(others::contains) || !links.keySet().containsAll(others);
  }

  @SuppressWarnings("ReferenceEquality")
  private void link(
      Object entity, Type type, @Nullable Object value, boolean cascades, boolean isInCollection) {
    if (value == null || value == UNFETCHED_PROPERTY || !Hibernate.isInitialized(value)) {
      return;
    } else if (type instanceof CollectionType plural) {
      Type ofElements = plural.getElementType(session.getFactory());
      // Hibernate cannot iterate over an array of primitives.
      if (ofElements.isAssociationType() || ofElements.isComponentType()) {
        plural
            .getElementsIterator(value)
            .forEachRemaining(one -> link(entity, ofElements, one, cascades, true));
      }
    } else if (type instanceof ComponentType embedded) {
      Object[] parts = embedded.getPropertyValues(value);
      for (int i = 0; i < embedded.getSubtypes().length; i++) {
        link(entity, embedded.getSubtypes()[i], parts[i], cascades, isInCollection);
      }
    } else if (type.isAssociationType()) {
      linksOf(entity).add(new Link(Hibernate.unproxy(value), cascades, isInCollection));
    }
  }

  private List<Link> linksOf(Object entity) {
    return links.getOrDefault(entity, List.of());
  }

  private Set<Object> reached(Object start, Predicate<Link> isFollowed) {
    Set<Object> found = Collections.newSetFromMap(new IdentityHashMap<>());
    visit(start, isFollowed, found);
    return found;
  }

  private void visit(Object entity, Predicate<Link> isFollowed, Set<Object> found) {
    if (found.add(entity)) {
      linksOf(entity).stream()
          .filter(isFollowed)
          .forEach(link -> visit(link.target, isFollowed, found));
    }
  }

  private EntityEntry entryOf(Object entity) {
    return session.getPersistenceContext().getEntry(entity);
  }

  private void runPostLoad(Object entity) {
    EntityEntry entry = entryOf(entity);
    var event = new PostLoadEvent(session.asEventSource());
    event.setEntity(entity).setId(entry.getId()).setPersister(entry.getPersister());
    session
        .getFactory()
        .getEventEngine()
        .getListenerRegistry()
        .getEventListenerGroup(EventType.POST_LOAD)
        .fireEventOnEachListener(event, PostLoadEventListener::onPostLoad);
  }
}

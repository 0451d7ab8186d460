package fencedb.spring;

import static org.hibernate.bytecode.enhance.spi.LazyPropertyInitializer.UNFETCHED_PROPERTY;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Collectors;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.engine.spi.TypedValue;
import org.hibernate.type.CollectionType;
import org.hibernate.type.ComponentType;
import org.hibernate.type.IdentifierBagType;
import org.hibernate.type.Type;
import org.jspecify.annotations.Nullable;

/**
 * Compares an entity with its copy in a second session. Hibernate's own dirty check would skip
 * collections, and columns that are not updatable. What cannot be compared counts as changed.
 */
final class Comparison {
  /** The collections that are unloaded or unchanged. */
  final KeptCollections kept = new KeptCollections();

  private final SessionImplementor caller;
  private final SessionImplementor copies;

  Comparison(SessionImplementor caller, SessionImplementor copies) {
    this.caller = caller;
    this.copies = copies;
  }

  /** Compares the properties of an entity or an embedded object. */
  boolean areSame(Object holder, Type[] types, Object[] held, Object[] stored) {
    boolean same = true;
    for (int i = 0; i < types.length; i++) {
      same &= isSame(holder, types[i], held[i], stored[i]); // A later collection may still be kept.
    }
    return same;
  }

  @SuppressWarnings("ReferenceEquality")
  private boolean isSame(Object holder, Type type, @Nullable Object held, @Nullable Object stored) {
    if (held == stored || held == UNFETCHED_PROPERTY) {
      return true;
    } else if (held == null || stored == null || stored == UNFETCHED_PROPERTY) {
      return false;
    } else if (type instanceof ComponentType embedded && held.getClass() == stored.getClass()) {
      Object[] parts = embedded.getPropertyValues(held);
      return areSame(held, embedded.getSubtypes(), parts, embedded.getPropertyValues(stored));
    } else if (!(type instanceof CollectionType plural)) {
      return state(type, held, caller).equals(state(type, stored, copies));
    } else if (held instanceof PersistentCollection<?> many
        && stored instanceof PersistentCollection<?> copy
        && (plural.useLHSPrimaryKey() || Objects.equals(many.getKey(), copy.getKey()))
        && (!many.wasInitialized()
            || contents(plural, many, caller).equals(contents(plural, copy, copies)))) {
      kept.add(holder, many);
      return true;
    }
    return false;
  }

  /** Returns a value that is equal for equal collections, and compares in linear time. */
  private static Object contents(CollectionType type, Object many, SessionImplementor session) {
    var mapping =
        session.getFactory().getMappingMetamodel().getCollectionDescriptor(type.getRole());
    // The copy has no filters, and a bag with IDs may have the same elements in new rows.
    if (mapping.isAffectedByEnabledFilters(session) || type instanceof IdentifierBagType) {
      return new Object();
    }
    Type ofElements = type.getElementType(session.getFactory());
    List<Object> states = new ArrayList<>();
    if (many instanceof Map<?, ?> map) {
      map.forEach(
          (key, one) -> states.add(List.of(idOf(key, session), state(ofElements, one, session))));
    } else {
      ((Iterable<?>) many).forEach(one -> states.add(state(ofElements, one, session)));
    }
    boolean isOrdered =
        mapping.hasOrdering()
            || mapping.hasManyToManyOrdering()
            || (mapping.hasIndex() && many instanceof List);
    return isOrdered
        ? states
        : states.stream().collect(Collectors.groupingBy(one -> one, Collectors.counting()));
  }

  /** Returns a value that is equal in both sessions, whatever the application's equals does. */
  private static Object state(Type type, @Nullable Object value, SessionImplementor session) {
    if (value == null) {
      return Optional.empty();
    } else if (type.isEntityType()) {
      return idOf(value, session);
    } else if (type instanceof ComponentType embedded) {
      Object[] parts = embedded.getPropertyValues(value);
      List<Object> states = new ArrayList<>(List.of(value.getClass()));
      for (int i = 0; i < embedded.getSubtypes().length; i++) {
        states.add(state(embedded.getSubtypes()[i], parts[i], session));
      }
      return states;
    }
    return type.isAssociationType() ? new Object() : new TypedValue(type, value);
  }

  /** Returns an entity's ID without loading it, and any other value itself. */
  private static Object idOf(Object value, SessionImplementor session) {
    return Objects.requireNonNullElse(session.getContextEntityIdentifier(value), value);
  }
}

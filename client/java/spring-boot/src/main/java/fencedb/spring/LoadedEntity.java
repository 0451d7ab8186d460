package fencedb.spring;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.hibernate.Hibernate;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.CollectionEntry;
import org.hibernate.engine.spi.CollectionKey;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.EntityKey;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.metamodel.mapping.ModelPart;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.BasicType;
import org.hibernate.type.CollectionType;
import org.hibernate.type.ComponentType;
import org.hibernate.type.Type;
import org.jspecify.annotations.Nullable;

/**
 * One entity of the caller's session. Each property has three values: as it was loaded, as the
 * entity holds it, and as it is stored now. The caller has changed it if the first two differ, and
 * somebody else has if the first and the last do.
 */
@SuppressWarnings("ReferenceEquality")
final class LoadedEntity {
  /**
   * A property to copy. Hibernate needs one instance for the entity and one for its dirty check.
   */
  private record Change(int index, @Nullable Object value, @Nullable Object loaded) {}

  /** A loaded collection without unsaved changes. Its value is the wrapper itself, or an array. */
  private record Many(int index, CollectionType type, Object value, boolean isStale) {}

  final Object entity;
  final EntityEntry entry;
  final EntityPersister persister;
  final SessionImplementor session;
  private final States states;
  private final ReplacedValues replaced;
  private final List<Change> changes = new ArrayList<>();
  private final List<Many> collections = new ArrayList<>();
  private final IdentityHashMap<Object, Object> successors = new IdentityHashMap<>();
  private boolean hasChanged;
  private boolean isHidden;

  LoadedEntity(
      SessionImplementor session,
      States states,
      ReplacedValues replaced,
      Object entity,
      EntityEntry entry) {
    this.session = session;
    this.states = states;
    this.replaced = replaced;
    this.entity = entity;
    this.entry = entry;
    persister = entry.getPersister();
  }

  /** Whether there is anything to copy. */
  boolean differs() {
    return hasChanged || !changes.isEmpty();
  }

  /** Whether somebody has changed the row or a loaded collection, and not only by rounding. */
  boolean hasChanged() {
    return hasChanged;
  }

  /** Whether the entity has no copy, because the session's own write has hidden its row. */
  boolean isHidden() {
    return isHidden;
  }

  StaleObject stale(String problem) {
    return new StaleObject(persister.getEntityName(), entry.getId(), problem);
  }

  Object copyIn(Copies copies) {
    Object copy = copies.load(persister, entry.getId());
    if (copy == null) {
      throw stale("its row is gone; detach it, or load it after you have taken the key");
    }
    return copy;
  }

  /** Decides what to copy, or throws {@link StaleObject}. It changes nothing. */
  void compare(Copies copies) {
    if (copies.load(persister, entry.getId()) == null && isHiddenByOwnWrite(copies)) {
      isHidden = true;
      return;
    }
    Object copy = copyIn(copies);
    Object[] held = persister.getValues(entity);
    // A read-only entity has no loaded state.
    Object[] loaded = Objects.requireNonNullElse(entry.getLoadedState(), held);
    for (int i : Copies.properties(persister, loaded)) {
      if (isVersion(i)) {
        continue; // A new version would hide the conflict that it is there to report.
      }
      Type type = persister.getPropertyTypes()[i];
      Object stored = copies.stored(persister, copy, i);
      Object before = states.of(type, loaded[i]);
      Object now = states.of(type, stored);
      if (!before.equals(now)) {
        boolean isRounded = copies.rounding.isStoredAs(columnsOf(i), before, now);
        hasChanged |= !isRounded;
        if (before.equals(states.of(type, held[i]))) {
          take(i, copies, copy);
        } else if (!isRounded) {
          throw conflict(i);
        }
      }
      compareCollections(copies.rounding, i, type, loaded[i], held[i], stored);
    }
  }

  /**
   * After a soft delete, the row is still as this session has written it. A version alone would not
   * do, because another's SQL may hide a row without raising that, and a write would then undo it.
   */
  private boolean isHiddenByOwnWrite(Copies copies) {
    Object[] loaded = entry.getLoadedState();
    Object[] row = AsLoaded.isWritten(entry) ? copies.row(persister, entry.getId()) : null;
    if (loaded == null || row == null) {
      return false;
    }
    Type[] types = persister.getPropertyTypes();
    // Hibernate reads such a row without its embedded objects, so only a version vouches for them.
    if (!persister.isVersioned() && Stream.of(types).anyMatch(Type::isComponentType)) {
      return false;
    }
    int[] modified = persister.findModified(row, loaded, entity, session);
    return modified == null
        || IntStream.of(modified)
            .allMatch(
                i ->
                    types[i] instanceof BasicType<?> type
                        ? copies.rounding.isStoredAs(
                            columnsOf(i), states.of(type, loaded[i]), states.of(type, row[i]))
                        : types[i].isComponentType());
  }

  ModelPart columnsOf(int index) {
    return persister.getAttributeMapping(index);
  }

  /** Whether a property is to be copied. */
  boolean takes(int index) {
    return changes.stream().anyMatch(change -> change.index == index);
  }

  /** Decides to take a property from this copy, and from no other. */
  void take(int index, Copies copies, Object copy) {
    changes.removeIf(change -> change.index == index);
    changes.add(
        new Change(
            index, copies.value(persister, copy, index), copies.stored(persister, copy, index)));
  }

  boolean isVersion(int index) {
    return persister.isVersioned()
        && persister.getVersionMapping().getVersionAttribute().getStateArrayPosition() == index;
  }

  private StaleObject conflict(int index) {
    return stale(
        "both the caller and somebody else have changed its property "
            + persister.getPropertyNames()[index]
            + "; change it after you have taken the key");
  }

  private void compareCollections(
      Rounding rounding,
      int index,
      Type type,
      @Nullable Object loaded,
      @Nullable Object held,
      @Nullable Object stored) {
    if (type instanceof ComponentType embedded) {
      for (int i = 0; i < embedded.getSubtypes().length; i++) {
        compareCollections(
            rounding,
            index,
            embedded.getSubtypes()[i],
            States.part(embedded, loaded, i),
            States.part(embedded, held, i),
            States.part(embedded, stored, i));
      }
    } else if (type instanceof CollectionType plural && loaded != null) {
      PersistentCollection<?> many = wrapperOf(loaded);
      if (many == null || !many.wasInitialized() || many.getRole() == null) {
        return; // It has not been read, or it is new and has not been stored.
      }
      Object snapshot = snapshotOf(many);
      ModelPart columns = states.columnsOf(plural);
      if (held == loaded && states.rows(plural, snapshot).equals(states.rows(plural, held))) {
        boolean isStale =
            !rounding.isStoredAs(
                columns, states.contents(plural, held), states.contents(plural, stored));
        hasChanged |= isStale;
        collections.add(new Many(index, plural, loaded, isStale));
      } else if (!rounding.isStoredAs(
              columns, states.rows(plural, snapshot), states.rows(plural, stored))
          && !isOnlyAhead(plural, snapshot, held, stored)) {
        throw conflict(index);
      }
    }
  }

  private @Nullable PersistentCollection<?> wrapperOf(Object value) {
    return value instanceof PersistentCollection<?> many
        ? many
        : session.getPersistenceContext().getCollectionHolder(value);
  }

  /** Hibernate keeps the snapshot of a set or of a bag with IDs in a map, and none if immutable. */
  private static Object snapshotOf(PersistentCollection<?> many) {
    Object snapshot = Objects.requireNonNullElse(many.getStoredSnapshot(), many.getValue());
    return snapshot instanceof Map<?, ?> map && !(many instanceof Map) ? map.values() : snapshot;
  }

  /** The caller's new child is inserted at once if its ID is generated, and its parent lags. */
  private boolean isOnlyAhead(
      CollectionType type, Object snapshot, @Nullable Object held, @Nullable Object stored) {
    Set<Object> before = new HashSet<>(states.elements(type, snapshot));
    Set<Object> wanted = new HashSet<>(states.elements(type, held));
    Set<Object> now = new HashSet<>(states.elements(type, stored));
    return states.mappingOf(type).isInverse()
        && Stream.concat(before.stream(), now.stream())
            .filter(one -> before.contains(one) != now.contains(one))
            .allMatch(one -> wanted.contains(one) == now.contains(one));
  }

  /** Copies the properties that refer to no entity. */
  void copyPlainValues() {
    changes.stream().filter(change -> !refers(typeOf(change))).forEach(this::copy);
  }

  /** Copies the other properties, and returns the new collections, which are not loaded yet. */
  Collection<Object> copyAssociations() {
    for (Many many : collections) {
      // A new collection takes its place, because the caller may be iterating this one.
      if (many.isStale || missesAnElement(many.value)) {
        successors.put(many.value, successorOf(many));
        Type type = persister.getPropertyTypes()[many.index];
        Object held = persister.getValue(entity, many.index);
        Object loaded = entry.getLoadedState() == null ? held : entry.getLoadedState()[many.index];
        set(many.index, merged(type, held, held), merged(type, loaded, loaded));
      }
    }
    changes.stream().filter(change -> refers(typeOf(change))).forEach(this::copy);
    return successors.values();
  }

  private Type typeOf(Change change) {
    return persister.getPropertyTypes()[change.index];
  }

  private static boolean refers(Type type) {
    return type instanceof ComponentType embedded
        ? Stream.of(embedded.getSubtypes()).anyMatch(LoadedEntity::refers)
        : type.isAssociationType();
  }

  /** An updated element may have another hash code or order than its set or map has noted. */
  private static boolean missesAnElement(Object many) {
    return (many instanceof Map<?, ?> map ? map.keySet() : many) instanceof Set<?> set
        && !set.stream().allMatch(set::contains);
  }

  private Object successorOf(Many many) {
    var context = session.getPersistenceContext();
    PersistentCollection<?> old = Objects.requireNonNull(wrapperOf(many.value));
    CollectionEntry was = context.removeCollectionEntry(old);
    Object key = Objects.requireNonNull(was.getLoadedKey());
    context.removeCollectionByKey(
        new CollectionKey(Objects.requireNonNull(was.getLoadedPersister()), key));
    if (many.type.hasHolder()) {
      context.removeCollectionHolder(many.value);
    }
    old.unsetSession(session);
    replaced.watch(nameOf(many.index), () -> states.rows(many.type, many.value));
    return many.type.getCollection(key, session, entity, false);
  }

  private void copy(Change change) {
    Type type = typeOf(change);
    Object old = persister.getValue(entity, change.index);
    set(change.index, merged(type, old, change.value), merged(type, old, change.loaded));
    if (type.isMutable()) {
      replaced.watch(nameOf(change.index), () -> states.of(type, old));
    }
  }

  private String nameOf(int index) {
    return persister.getEntityName() + "." + persister.getPropertyNames()[index];
  }

  private void set(int index, @Nullable Object value, @Nullable Object loaded) {
    persister.setValue(entity, index, value);
    @Nullable Object[] state = entry.getLoadedState();
    if (state != null) {
      state[index] = loaded;
    }
  }

  /** Returns the wanted value, with the entities and collections of the caller's session. */
  private @Nullable Object merged(Type type, @Nullable Object old, @Nullable Object wanted) {
    if (type instanceof CollectionType) {
      return old == null ? null : successors.getOrDefault(old, old);
    } else if (wanted == null) {
      return null;
    } else if (type instanceof ComponentType embedded) {
      @Nullable Object[] parts = embedded.getPropertyValues(wanted).clone();
      for (int i = 0; i < embedded.getSubtypes().length; i++) {
        parts[i] = merged(embedded.getSubtypes()[i], States.part(embedded, old, i), parts[i]);
      }
      Object result = embedded.replacePropertyValues(wanted, parts, session);
      var parent = embedded.mappingModelPart().getParentInjectionAttributePropertyAccess();
      if (parent != null) {
        Objects.requireNonNull(parent.getSetter()).set(result, entity);
      }
      return result;
    } else if (type.isAssociationType() && wanted != old) {
      EntityKey key = Objects.requireNonNull(states.keyOf(wanted));
      return session.internalLoad(
          key.getEntityName(), key.getIdentifier(), Hibernate.isInitialized(wanted), false);
    }
    return wanted;
  }
}

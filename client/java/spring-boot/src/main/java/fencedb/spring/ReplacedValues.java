package fencedb.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.function.BooleanSupplier;
import org.hibernate.SessionEventListener;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.CollectionType;
import org.hibernate.type.CompositeType;
import org.hibernate.type.Type;
import org.jspecify.annotations.Nullable;

/**
 * A refresh replaces an entity's changed collections and other mutable values, but the caller may
 * still hold the old ones. Hibernate would ignore a change to those, so this fails the next flush
 * instead.
 */
@SuppressWarnings("serial") // Hibernate does not serialize a session's listeners.
final class ReplacedValues implements SessionEventListener {
  private record Property(
      Object entity, EntityPersister persister, int index, @Nullable Object old) {
    /** The caller may have given the old value back to the entity, which then stores it. */
    @SuppressWarnings("ReferenceEquality")
    boolean isReplaced() {
      return persister.getValue(entity, index) != old;
    }

    String name() {
      return persister.getEntityName() + "." + persister.getPropertyNames()[index];
    }
  }

  private record Watch(Property property, BooleanSupplier isChanged) {}

  private final SessionImplementor session;
  private final List<Watch> watches = new ArrayList<>();

  ReplacedValues(SessionImplementor session) {
    this.session = session;
  }

  /** Takes the values that an entity had before the refresh, and whether they were current. */
  void remember(Object entity, EntityPersister persister, List<?> values, boolean wereCurrent) {
    for (int i = 0; i < values.size(); i++) {
      Object old = values.get(i);
      Object now = persister.getValue(entity, i);
      Type type = persister.getPropertyTypes()[i];
      var property = new Property(entity, persister, i, old);
      if (!property.isReplaced()) {
        continue;
      }
      // Hibernate 7 also loads an unchanged entity again, if its parent cascades to it.
      if (wereCurrent && isMutable(type, old) && isMutable(type, now) && type.isSame(old, now)) {
        persister.setValue(entity, i, old);
      } else {
        watch(property, type, old);
      }
    }
  }

  private static boolean isMutable(Type type, @Nullable Object value) {
    return type.isMutable() && type.getReturnedClass().isInstance(value);
  }

  private void watch(Property property, Type type, @Nullable Object value) {
    if (type instanceof CollectionType plural && value instanceof PersistentCollection<?> many) {
      // Hibernate itself refuses any use of a replaced collection that was never loaded.
      if (many.wasInitialized()
          && session.getPersistenceContext().getCollectionEntry(many) == null) {
        watches.add(new Watch(property, many::isDirty));
        Type ofElements = plural.getElementType(session.getFactory());
        plural.getElementsIterator(many).forEachRemaining(one -> watch(property, ofElements, one));
      }
    } else if (isMutable(type, value)) {
      Object copy = type.deepCopy(value, session.getFactory());
      if (type.isSame(value, copy)) { // A class without equals would always seem changed.
        watches.add(new Watch(property, () -> !type.isSame(value, copy)));
      }
      if (type instanceof CompositeType embedded) {
        Object[] parts = embedded.getPropertyValues(value);
        for (int i = 0; i < embedded.getSubtypes().length; i++) {
          watch(property, embedded.getSubtypes()[i], parts[i]);
        }
      }
    }
  }

  void checkAtEachFlush() {
    if (!watches.isEmpty()) {
      session.addEventListeners(this);
    }
  }

  @Override
  public void flushStart() {
    for (Watch watch : watches) {
      if (watch.isChanged.getAsBoolean() && watch.property.isReplaced()) {
        throw new IllegalStateException(
            "a change to "
                + watch.property.name()
                + " would be lost, because a @Fenced method has refreshed the entity and replaced"
                + " that value; get it from the entity again before you change it");
      }
    }
  }
}

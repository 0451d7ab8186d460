package fencedb.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.function.BooleanSupplier;
import org.hibernate.Session;
import org.hibernate.SessionEventListener;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.CollectionType;
import org.hibernate.type.CompositeType;
import org.hibernate.type.Type;
import org.jspecify.annotations.Nullable;

/**
 * A refresh gives an entity new collections and other mutable values, but the caller may still hold
 * the old ones. Hibernate would ignore a change to those, so this fails the next flush instead.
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

  private final SessionFactoryImplementor factory;
  private final List<Watch> watches = new ArrayList<>();

  ReplacedValues(SessionFactoryImplementor factory) {
    this.factory = factory;
  }

  /** Remembers an entity's values before its refresh. */
  void remember(Object entity, EntityPersister persister) {
    Object[] values = persister.getValues(entity);
    for (int i = 0; i < values.length; i++) {
      watch(
          new Property(entity, persister, i, values[i]),
          persister.getPropertyTypes()[i],
          values[i]);
    }
  }

  private void watch(Property property, Type type, @Nullable Object value) {
    if (type instanceof CollectionType plural && value instanceof PersistentCollection<?> many) {
      // Hibernate itself refuses any use of a replaced collection that was never loaded.
      if (many.wasInitialized()) {
        watches.add(new Watch(property, many::isDirty));
        Type ofElements = plural.getElementType(factory);
        plural.getElementsIterator(many).forEachRemaining(one -> watch(property, ofElements, one));
      }
    } else if (type.isMutable() && type.getReturnedClass().isInstance(value)) {
      Object copy = type.deepCopy(value, factory);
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

  void checkAtEachFlush(Session session) {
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

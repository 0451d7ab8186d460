package fencedb.spring;

import static java.util.stream.Collectors.counting;
import static java.util.stream.Collectors.groupingBy;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Consumer;
import org.hibernate.Hibernate;
import org.hibernate.engine.spi.EntityKey;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.engine.spi.TypedValue;
import org.hibernate.metamodel.mapping.ModelPart;
import org.hibernate.persister.collection.CollectionPersister;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.proxy.HibernateProxy;
import org.hibernate.type.BasicType;
import org.hibernate.type.CollectionType;
import org.hibernate.type.ComponentType;
import org.hibernate.type.Type;
import org.jspecify.annotations.Nullable;
import org.springframework.util.ObjectUtils;

/**
 * Turns values into states, which are equal in two sessions if their columns are, whatever the
 * application's equals does. Hibernate's own dirty check would skip columns that are not updatable.
 */
final class States {
  private static final Object NOTHING = Optional.empty();

  private final SessionImplementor session;

  States(SessionImplementor session) {
    this.session = session;
  }

  /** Returns a value's state, which leaves out its collections. */
  Object of(Type type, @Nullable Object value) {
    if (value == null || type instanceof CollectionType) {
      return NOTHING;
    } else if (type.isAssociationType()) {
      EntityKey key = keyOf(value);
      return key == null ? System.identityHashCode(value) : key;
    } else if (type instanceof ComponentType embedded) {
      Object[] parts = embedded.getPropertyValues(value);
      List<Object> states = new ArrayList<>();
      for (int i = 0; i < embedded.getSubtypes().length; i++) {
        states.add(of(embedded.getSubtypes()[i], parts[i]));
      }
      // Hibernate loads an embedded object as null if all of its columns are.
      return states.stream().allMatch(NOTHING::equals)
          ? NOTHING
          : List.of(value.getClass(), states);
    }
    Object copy = Objects.requireNonNullElse(type.deepCopy(value, session.getFactory()), value);
    return type instanceof BasicType<?> basic && !type.isEqual(value, copy)
        ? serialized(basic, value)
        : new TypedValue(type, copy);
  }

  /** A class without equals, as for JSON, is compared by what would be stored. */
  @SuppressWarnings({"unchecked", "rawtypes"})
  private static Object serialized(BasicType type, Object value) {
    Object stored =
        type.getValueConverter() == null
            ? type.getJavaTypeDescriptor().toString(value)
            : type.convertToRelationalValue(value);
    return Optional.ofNullable(stored instanceof byte[] bytes ? ByteBuffer.wrap(bytes) : stored);
  }

  /** Returns an entity's key without loading it, or null if it has no ID yet. */
  @Nullable EntityKey keyOf(Object entity) {
    var proxy = HibernateProxy.extractLazyInitializer(entity);
    EntityPersister persister =
        proxy == null
            ? session.getEntityPersister(null, entity)
            : session.getFactory().getMappingMetamodel().getEntityDescriptor(proxy.getEntityName());
    Object id =
        proxy == null ? persister.getIdentifier(entity, session) : proxy.getInternalIdentifier();
    return id == null ? null : session.generateEntityKey(id, persister);
  }

  CollectionPersister mappingOf(CollectionType type) {
    return session.getFactory().getMappingMetamodel().getCollectionDescriptor(type.getRole());
  }

  Type elementType(CollectionType type) {
    return type.getElementType(session.getFactory());
  }

  ModelPart columnsOf(CollectionType type) {
    return mappingOf(type).getAttributeMapping().getElementDescriptor();
  }

  /** Returns the states of the elements of a collection or an array, or of a map's entries. */
  List<Object> elements(CollectionType type, @Nullable Object many) {
    Type ofElements = elementType(type);
    List<Object> states = new ArrayList<>();
    if (many instanceof Map<?, ?> map) {
      map.forEach((key, one) -> states.add(List.of(ofKey(key), of(ofElements, one))));
    } else {
      members(many).forEach(one -> states.add(of(ofElements, one)));
    }
    return states;
  }

  /** A map's key that is no entity has a usable equals, or else the map would not work. */
  private Object ofKey(Object key) {
    boolean isEntity =
        key instanceof HibernateProxy
            || session.getFactory().getMappingMetamodel().isEntityClass(key.getClass());
    return isEntity ? Objects.requireNonNullElse(keyOf(key), key) : key;
  }

  private static Collection<?> members(@Nullable Object many) {
    return many instanceof Collection<?> collection
        ? collection
        : Arrays.asList(ObjectUtils.toObjectArray(many));
  }

  /** Returns the elements of a collection or an array, or a map's values. */
  static Collection<?> values(Object many) {
    return members(many instanceof Map<?, ?> map ? map.values() : many);
  }

  /** Returns a collection's state, which has an order only if its mapping has one. */
  Object contents(CollectionType type, @Nullable Object many) {
    CollectionPersister mapping = mappingOf(type);
    boolean isOrdered = mapping.hasOrdering() || mapping.hasManyToManyOrdering();
    return isOrdered ? elements(type, many) : rows(type, many);
  }

  /** Returns the state of a collection's rows, for which only a column of positions is an order. */
  Object rows(CollectionType type, @Nullable Object many) {
    List<Object> states = elements(type, many);
    return mappingOf(type).hasIndex() && !Map.class.isAssignableFrom(type.getReturnedClass())
        ? states
        : states.stream().collect(groupingBy(one -> one, counting()));
  }

  /** Visits the loaded entities that a value refers to, also through its collections. */
  void forEachEntity(Type type, @Nullable Object value, Consumer<Object> visitor) {
    if (value == null || !Hibernate.isInitialized(value)) {
      return;
    } else if (type instanceof CollectionType plural) {
      Type ofElements = elementType(plural);
      values(value).forEach(one -> forEachEntity(ofElements, one, visitor));
    } else if (type instanceof ComponentType embedded) {
      for (int i = 0; i < embedded.getSubtypes().length; i++) {
        forEachEntity(embedded.getSubtypes()[i], part(embedded, value, i), visitor);
      }
    } else if (type.isAssociationType()) {
      visitor.accept(Hibernate.unproxy(value));
    }
  }

  static @Nullable Object part(ComponentType type, @Nullable Object embedded, int index) {
    return embedded == null ? null : type.getPropertyValues(embedded)[index];
  }
}

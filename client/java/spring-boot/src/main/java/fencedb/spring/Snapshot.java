package fencedb.spring;

import jakarta.persistence.Id;
import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.hibernate.Hibernate;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.CollectionType;
import org.hibernate.type.ComponentType;
import org.hibernate.type.Type;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.BeanUtils;
import org.springframework.util.ReflectionUtils;

/** What a callback can set in an entity: its properties, by index, and its transient fields. */
record Snapshot(Map<Integer, Property> properties, Map<Field, @Nullable Object> transients) {
  /** A property's state, and the transient fields of its embedded objects that have been set. */
  record Property(Object state, Map<String, Object> transients) {
    static Property of(States states, Type type, @Nullable Object value, Object entity) {
      Map<String, Object> transients = new HashMap<>();
      collect(states, type, value, entity, "", transients);
      return new Property(states.of(type, value), transients);
    }

    boolean isSame(Property other) {
      return state.equals(other.state) && hasTransientsOf(other);
    }

    boolean hasTransientsOf(Property other) {
      return transients.keySet().equals(other.transients.keySet())
          && transients.entrySet().stream()
              .allMatch(
                  one -> Objects.deepEquals(one.getValue(), other.transients.get(one.getKey())));
    }
  }

  static Snapshot of(States states, EntityPersister persister, Object entity) {
    Map<Integer, Property> properties = new HashMap<>();
    Object[] values = persister.getValues(entity);
    for (int i : Copies.properties(persister, values)) {
      properties.put(i, Property.of(states, persister.getPropertyTypes()[i], values[i], entity));
    }
    var transients = transients(entity, persister.getPropertyNames());
    transients
        .keySet()
        .removeIf(
            field ->
                field.getName().equals(persister.getIdentifierPropertyName())
                    || field.isAnnotationPresent(Id.class));
    return new Snapshot(properties, transients);
  }

  /** Returns the transient fields of a new instance, on which no callback has run. */
  static Snapshot ofNew(EntityPersister persister) {
    Object blank = BeanUtils.instantiateClass(persister.getMappedClass());
    return new Snapshot(Map.of(), transients(blank, persister.getPropertyNames()));
  }

  private static Map<Field, @Nullable Object> transients(Object object, String[] properties) {
    List<String> mapped = List.of(properties);
    Map<Field, @Nullable Object> values = new LinkedHashMap<>();
    ReflectionUtils.doWithFields(
        object.getClass(),
        field -> values.put(field, field.get(object)),
        field ->
            !Modifier.isStatic(field.getModifiers())
                && !mapped.contains(field.getName())
                && !field.getName().startsWith("$$_hibernate")
                && field.trySetAccessible());
    return values;
  }

  @SuppressWarnings("ReferenceEquality")
  private static void collect(
      States states,
      Type type,
      @Nullable Object value,
      Object entity,
      String path,
      Map<String, Object> found) {
    if (value == null || !Hibernate.isInitialized(value)) {
      return;
    } else if (type instanceof ComponentType embedded) {
      String[] names = embedded.getPropertyNames();
      transients(value, names)
          .forEach(
              (field, one) -> {
                // A field with @Parent refers to the entity.
                if (one != null && one != entity && !isZero(field.getType(), one)) {
                  found.put(path + "." + field.getName(), one);
                }
              });
      for (int i = 0; i < names.length; i++) {
        Object part = States.part(embedded, value, i);
        collect(states, embedded.getSubtypes()[i], part, entity, path + "." + names[i], found);
      }
    } else if (type instanceof CollectionType plural
        && states.elementType(plural) instanceof ComponentType ofElements) {
      // Loading a collection again runs no callback, so its elements make a value that is not
      // plain.
      List<Object> elements = new ArrayList<>();
      for (Object element : States.values(value)) {
        Property one = Property.of(states, ofElements, element, entity);
        if (!one.transients.isEmpty()) {
          elements.add(one);
        }
      }
      if (!elements.isEmpty()) {
        found.put(path, elements);
      }
    }
  }

  private static boolean isZero(Class<?> type, Object value) {
    return type.isPrimitive() && value.equals(Array.get(Array.newInstance(type, 1), 0));
  }
}

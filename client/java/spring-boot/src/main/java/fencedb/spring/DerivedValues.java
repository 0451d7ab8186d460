package fencedb.spring;

import jakarta.persistence.EntityListeners;
import jakarta.persistence.Id;
import jakarta.persistence.PostLoad;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.IdentityHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Stream;
import org.hibernate.persister.entity.EntityPersister;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.BeanUtils;
import org.springframework.util.ReflectionUtils;

/**
 * The transient fields that a {@code @PostLoad} callback may have computed from changed rows. They
 * are taken from a copy, because a callback that runs again may add to its earlier result.
 */
final class DerivedValues {
  private DerivedValues() {}

  /** Returns the assignments to make, or throws {@link StaleObject}. It changes nothing. */
  static List<Runnable> plan(States states, List<LoadedEntity> entities, Copies copies) {
    List<Runnable> assignments = new ArrayList<>();
    for (LoadedEntity one : affected(states, entities)) {
      List<Field> fields =
          hasCallback(one.entity.getClass()) ? transients(one.persister) : List.of();
      if (!fields.isEmpty()) {
        try (Copies alone = copies.alone()) {
          Object copy = one.copyIn(alone);
          fields.forEach(field -> plan(one, field, read(field, copy), assignments));
        }
      }
    }
    return assignments;
  }

  private static void plan(
      LoadedEntity one, Field field, @Nullable Object value, List<Runnable> assignments) {
    if (Objects.deepEquals(read(field, one.entity), value)) {
      return;
    }
    // If a new instance has this value too, the caller may have set the field, and not a callback.
    Object blank = BeanUtils.instantiateClass(one.entity.getClass());
    if (value == null || !isPlain(value) || value.equals(read(field, blank))) {
      throw one.stale(
          "@PostLoad may have computed its field "
              + field.getName()
              + " from rows that have changed; compute that value after you have taken the key");
    }
    assignments.add(() -> ReflectionUtils.setField(field, one.entity, value));
  }

  private static boolean isPlain(Object value) {
    return BeanUtils.isSimpleValueType(value.getClass());
  }

  private static @Nullable Object read(Field field, Object entity) {
    ReflectionUtils.makeAccessible(field);
    return ReflectionUtils.getField(field, entity);
  }

  /** Returns the changed entities, and those that refer to one, directly or through others. */
  private static Set<LoadedEntity> affected(States states, List<LoadedEntity> entities) {
    var referrers = new IdentityHashMap<Object, List<LoadedEntity>>();
    for (LoadedEntity one : entities) {
      Object[] values = one.persister.getValues(one.entity);
      for (int i : Copies.properties(one.persister, values)) {
        states.forEachEntity(
            one.persister.getPropertyTypes()[i],
            values[i],
            target -> referrers.computeIfAbsent(target, _ -> new ArrayList<>()).add(one));
      }
    }
    Set<LoadedEntity> found = new LinkedHashSet<>();
    Deque<LoadedEntity> open = new ArrayDeque<>();
    entities.stream().filter(LoadedEntity::hasChanged).forEach(open::add);
    while (!open.isEmpty()) {
      LoadedEntity one = open.remove();
      if (found.add(one)) {
        open.addAll(referrers.getOrDefault(one.entity, List.of()));
      }
    }
    return found;
  }

  private static boolean hasCallback(@Nullable Class<?> type) {
    if (type == null) {
      return false;
    }
    EntityListeners listeners = type.getAnnotation(EntityListeners.class);
    return Stream.of(type.getDeclaredMethods()).anyMatch(m -> m.isAnnotationPresent(PostLoad.class))
        || (listeners != null && Stream.of(listeners.value()).anyMatch(DerivedValues::hasCallback))
        || hasCallback(type.getSuperclass());
  }

  private static List<Field> transients(EntityPersister persister) {
    List<String> mapped = List.of(persister.getPropertyNames());
    List<Field> fields = new ArrayList<>();
    ReflectionUtils.doWithFields(
        persister.getMappedClass(),
        fields::add,
        field ->
            !Modifier.isStatic(field.getModifiers())
                && !mapped.contains(field.getName())
                && !field.getName().equals(persister.getIdentifierPropertyName())
                && !field.isAnnotationPresent(Id.class)
                && !field.getName().startsWith("$$_hibernate"));
    return fields;
  }
}

package fencedb.spring;

import jakarta.persistence.Entity;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.PersistenceException;
import java.lang.reflect.Modifier;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.Deque;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import org.hibernate.Hibernate;
import org.hibernate.SessionFactory;
import org.hibernate.engine.spi.CascadingActions;
import org.hibernate.engine.spi.EntityKey;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.metamodel.mapping.ModelPart;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.CollectionType;
import org.hibernate.type.ComponentType;
import org.hibernate.type.Type;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.util.ReflectionUtils;

/**
 * Refuses the detached entities among a method's arguments that differ from their rows. They have
 * no loaded state, so an edit cannot be told from an outdated value, which a merge would store.
 */
final class DetachedArguments {
  private record Detached(Object entity, EntityKey key) {}

  private final SessionImplementor session;
  private final States states;

  private DetachedArguments(SessionImplementor session) {
    this.session = session;
    states = new States(session);
  }

  static void check(ListableBeanFactory beans, @Nullable Object[] arguments) {
    List<Object> entities = new ArrayList<>();
    collect(arguments, identitySet(), entities);
    if (entities.isEmpty()) {
      return;
    }
    List<SessionImplementor> bound = CallersSession.all();
    bound.forEach(session -> new DetachedArguments(session).check(entities));
    for (var bean :
        BeanFactoryUtils.beansOfTypeIncludingAncestors(beans, EntityManagerFactory.class)
            .values()) {
      SessionFactory factory;
      try {
        factory = bean.unwrap(SessionFactoryImplementor.class);
      } catch (PersistenceException e) {
        continue; // It belongs to another provider of JPA.
      }
      if (bound.stream().noneMatch(session -> session.getFactory().equals(factory))) {
        try (var session = factory.openSession()) {
          new DetachedArguments((SessionImplementor) session).check(entities);
        }
      }
    }
  }

  private static Set<Object> identitySet() {
    return Collections.newSetFromMap(new IdentityHashMap<>());
  }

  private static void collect(@Nullable Object value, Set<Object> seen, List<Object> entities) {
    if (value == null || !Hibernate.isInitialized(value) || !seen.add(value)) {
      return;
    } else if (Hibernate.unproxy(value).getClass().isAnnotationPresent(Entity.class)) {
      entities.add(Hibernate.unproxy(value));
    } else {
      partsOf(value).forEach(part -> collect(part, seen, entities));
    }
  }

  /** Another kind of Iterable is left alone, because it may be readable only once. */
  private static Collection<?> partsOf(Object value) {
    return switch (value) {
      case Collection<?> collection -> collection;
      case Object[] array -> Arrays.asList(array);
      case Map<?, ?> map -> List.of(map.keySet(), map.values());
      case Optional<?> optional -> optional.stream().toList();
      case Record _ ->
          Arrays.stream(value.getClass().getDeclaredFields())
              .filter(field -> !Modifier.isStatic(field.getModifiers()) && field.trySetAccessible())
              .map(field -> ReflectionUtils.getField(field, value))
              .toList();
      default -> List.of();
    };
  }

  private void check(List<Object> entities) {
    List<Detached> detached = detached(entities);
    if (!detached.isEmpty()) {
      Copies.read(
          session,
          copies -> {
            copies.expect(detached.stream().map(Detached::key).toList());
            detached.forEach(one -> compare(one, copies));
          });
    }
  }

  /** Returns those that may have a row, with the entities that a merge of them would store. */
  private List<Detached> detached(List<Object> entities) {
    List<Detached> found = new ArrayList<>();
    Set<Object> seen = identitySet();
    for (Deque<Object> open = new ArrayDeque<>(entities); !open.isEmpty(); ) {
      Object entity = open.remove();
      EntityPersister persister =
          session.getFactory().getMappingMetamodel().findEntityDescriptor(entity.getClass());
      if (persister == null
          || session.getPersistenceContext().isEntryFor(entity)
          || !seen.add(entity)) {
        continue;
      }
      EntityKey key = states.keyOf(entity);
      if (key != null && !Objects.equals(persister.isTransient(entity, session), true)) {
        found.add(new Detached(entity, key));
      }
      Object[] values = persister.getValues(entity);
      for (int i : Copies.properties(persister, values)) {
        if (persister.getPropertyCascadeStyles()[i].doCascade(CascadingActions.MERGE)) {
          states.forEachEntity(persister.getPropertyTypes()[i], values[i], open::add);
        }
      }
    }
    return found;
  }

  private void compare(Detached one, Copies copies) {
    EntityPersister persister = one.key.getPersister();
    Object copy = copies.load(persister, one.key.getIdentifier());
    // Without a row, an entity whose ID the application assigns may just be new.
    boolean isCurrent =
        copy == null
            ? persister.isTransient(one.entity, session) == null
            : isSame(persister, one.entity, copy, copies);
    if (!isCurrent) {
      throw new StaleObject(
          persister.getEntityName(),
          one.key.getIdentifier(),
          "it is a detached argument that differs from its row; pass its ID and the new values,"
              + " and load it in the method");
    }
  }

  private boolean isSame(EntityPersister persister, Object entity, Object copy, Copies copies) {
    if (persister.isVersioned()) {
      return isSame(
          copies.rounding,
          persister.getVersionMapping(),
          persister.getVersionType(),
          persister.getVersion(entity),
          persister.getVersion(copy));
    }
    Object[] values = persister.getValues(entity);
    return Copies.properties(persister, values).stream()
        .allMatch(
            i ->
                isSame(
                    copies.rounding,
                    persister.getAttributeMapping(i),
                    persister.getPropertyTypes()[i],
                    values[i],
                    copies.value(persister, copy, i)));
  }

  private boolean isSame(
      Rounding rounding,
      ModelPart columns,
      Type type,
      @Nullable Object held,
      @Nullable Object stored) {
    if (type instanceof CollectionType plural) {
      return !Hibernate.isInitialized(held)
          || rounding.isStoredAs(
              states.columnsOf(plural), states.rows(plural, held), states.rows(plural, stored));
    } else if (type instanceof ComponentType embedded) {
      for (int i = 0; i < embedded.getSubtypes().length; i++) {
        Object part = States.part(embedded, held, i);
        if (!isSame(
            rounding, columns, embedded.getSubtypes()[i], part, States.part(embedded, stored, i))) {
          return false;
        }
      }
    }
    return rounding.isStoredAs(columns, states.of(type, held), states.of(type, stored));
  }
}

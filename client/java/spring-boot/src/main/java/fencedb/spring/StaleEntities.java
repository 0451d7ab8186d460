package fencedb.spring;

import fencedb.Fence;
import fencedb.Key;
import fencedb.Owner;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Method;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/**
 * Deals with the entities that a method's caller has loaded before the key. JPA returns those
 * copies again, so the method would overwrite what the previous owner has stored since.
 */
final class StaleEntities {
  private static final boolean HAS_HIBERNATE =
      Stream.of("org.hibernate.Session", "org.springframework.orm.jpa.EntityManagerHolder")
          .allMatch(name -> ClassUtils.isPresent(name, StaleEntities.class.getClassLoader()));
  private static final ThreadLocal<String> LAST_OWNERSHIP = new ThreadLocal<>();

  private final Method method;
  private final Set<String> warned = ConcurrentHashMap.newKeySet();

  StaleEntities(Method method) {
    this.method = method;
  }

  /** Refreshes the thread's sessions, or warns once for each reason why it cannot. */
  void refresh(Key key, Owner owner) {
    String ownership = key + " " + owner.epoch();
    boolean enteredAgain = ownership.equals(LAST_OWNERSHIP.get());
    LAST_OWNERSHIP.set(ownership);
    if (!HAS_HIBERNATE || enteredAgain) {
      return;
    }
    for (Object resource :
        List.copyOf(TransactionSynchronizationManager.getResourceMap().values())) {
      // These reads need no assertion, which would cost each of them a transaction.
      Fence.unfenced(() -> CallersSession.refresh(resource))
          .filter(warned::add)
          .ifPresent(this::warn);
    }
  }

  private void warn(String obstacle) {
    Log.warn(
        "{0} took its key after its caller had loaded entities, which may be stale, so updates can"
            + " be lost; they were not refreshed because {1}; read after taking the key, or use"
            + " @Version",
        ClassUtils.getQualifiedMethodName(method), obstacle);
  }

  /** An argument may be detached, or changed by a form, and no refresh corrects either. */
  static void warnOfParameters(Method method, Class<?> bean) {
    for (int i = 0; i < method.getParameterCount(); i++) {
      contents(ResolvableType.forMethodParameter(method, i, bean))
          .map(ResolvableType::toClass)
          .filter(type -> AnnotatedElementUtils.isAnnotated(type, "jakarta.persistence.Entity"))
          .filter(type -> !isVersioned(type))
          .forEach(
              type ->
                  Log.warn(
                      "{0} takes the entity {1}, so it can write back values from before its key;"
                          + " pass its ID and load it in the method, or use @Version",
                      ClassUtils.getQualifiedMethodName(method), type.getName()));
    }
  }

  private static Stream<ResolvableType> contents(ResolvableType type) {
    return Stream.concat(
        Stream.of(type, type.getComponentType()),
        Stream.of(Iterable.class, Map.class, Optional.class)
            .flatMap(container -> Stream.of(type.as(container).getGenerics())));
  }

  private static boolean isVersioned(@Nullable Class<?> type) {
    return type != null
        && (hasVersion(type.getDeclaredFields())
            || hasVersion(type.getDeclaredMethods())
            || isVersioned(type.getSuperclass()));
  }

  private static boolean hasVersion(AnnotatedElement[] members) {
    return Stream.of(members)
        .anyMatch(one -> AnnotatedElementUtils.isAnnotated(one, "jakarta.persistence.Version"));
  }
}

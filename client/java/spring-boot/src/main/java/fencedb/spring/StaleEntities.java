package fencedb.spring;

import fencedb.Key;
import fencedb.Owner;
import java.lang.System.Logger.Level;
import java.lang.reflect.Method;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.hibernate.Session;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/**
 * Warns once if a method takes its key after its caller has loaded entities. JPA returns those
 * copies again, so the method may overwrite what the previous owner has stored since.
 */
final class StaleEntities {
  private static final boolean HAS_HIBERNATE =
      Stream.of("org.hibernate.Session", "org.springframework.orm.jpa.EntityManagerHolder")
          .allMatch(name -> ClassUtils.isPresent(name, StaleEntities.class.getClassLoader()));
  private static final ThreadLocal<String> LAST_OWNERSHIP = new ThreadLocal<>();

  private final Method method;
  private final AtomicBoolean warned = new AtomicBoolean();

  StaleEntities(Method method) {
    this.method = method;
  }

  void check(Key key, Owner owner) {
    String ownership = key + " " + owner.epoch();
    boolean enteredAgain = ownership.equals(LAST_OWNERSHIP.get());
    LAST_OWNERSHIP.set(ownership);
    if (HAS_HIBERNATE && !enteredAgain && Sessions.holdEntities() && !warned.getAndSet(true)) {
      System.getLogger("fencedb")
          .log(
              Level.WARNING,
              "{0} took its key after its caller had loaded entities, which may be stale, so"
                  + " updates can be lost; set spring.jpa.open-in-view=false and read after taking"
                  + " the key, or use @Version",
              ClassUtils.getQualifiedMethodName(method));
    }
  }

  /** Loaded only with Hibernate. */
  private static final class Sessions {
    static boolean holdEntities() {
      return TransactionSynchronizationManager.getResourceMap().values().stream()
          .anyMatch(Sessions::holdsEntities);
    }

    private static boolean holdsEntities(Object resource) {
      try {
        return resource instanceof EntityManagerHolder holder
            && holder.getEntityManager().getDelegate() instanceof Session session
            && session.getStatistics().getEntityCount() > 0;
      } catch (IllegalStateException e) {
        return false; // the session is closed or stateless
      }
    }
  }
}

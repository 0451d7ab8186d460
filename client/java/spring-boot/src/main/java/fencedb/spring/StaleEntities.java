package fencedb.spring;

import fencedb.Fence;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.PriorityOrdered;
import org.springframework.dao.InvalidDataAccessResourceUsageException;
import org.springframework.util.ClassUtils;

/**
 * Deals with the entities that a block's caller has loaded before the key. JPA returns those
 * objects again, so the block would overwrite what the previous owner has stored since. This class
 * names no type of Hibernate, which the application may lack.
 */
final class StaleEntities {
  private static final boolean HAS_HIBERNATE =
      Stream.of("org.hibernate.Session", "org.springframework.orm.jpa.EntityManagerHolder")
          .allMatch(name -> ClassUtils.isPresent(name, StaleEntities.class.getClassLoader()));

  /** Makes every key of a Fence bean update the entities before its work. */
  static final class Installer implements BeanPostProcessor, PriorityOrdered {
    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
      if (bean instanceof Fence fence) {
        fence.beforeWork(StaleEntities::update);
      }
      return bean;
    }

    @Override
    public int getOrder() {
      return HIGHEST_PRECEDENCE;
    }
  }

  private final ListableBeanFactory beans;

  StaleEntities(ListableBeanFactory beans) {
    this.beans = beans;
  }

  /** Brings the entities of the thread's sessions up to date, or throws {@link StaleObject}. */
  static void update() {
    if (HAS_HIBERNATE) {
      read(CallersSession::updateAll);
    }
  }

  /** Throws {@link StaleObject} if a detached entity among the arguments differs from its row. */
  void checkArguments(@Nullable Object[] arguments) {
    if (HAS_HIBERNATE) {
      read(() -> DetachedArguments.check(beans, arguments));
    }
  }

  /** These reads need no assertion, and must not count as statements of a job. */
  private static void read(Runnable action) {
    try {
      Fence.unfenced(action::run);
    } catch (StaleObject | InvalidDataAccessResourceUsageException e) {
      if (e instanceof StaleObject) {
        Fence.refusedWork(e);
      }
      CallersTransaction.markForRollback();
      CallersSession.markForRollback();
      throw e;
    }
  }
}

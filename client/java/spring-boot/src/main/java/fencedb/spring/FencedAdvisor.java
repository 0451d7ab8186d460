package fencedb.spring;

import fencedb.Fence;
import java.lang.reflect.Method;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import org.aopalliance.aop.Advice;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.Pointcut;
import org.springframework.aop.PointcutAdvisor;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.transaction.interceptor.BeanFactoryTransactionAttributeSourceAdvisor;
import org.springframework.util.function.SingletonSupplier;

/** Intercepts the calls of {@link Fenced} methods. */
final class FencedAdvisor implements PointcutAdvisor, MethodInterceptor, Ordered {
  static final Pointcut POINTCUT = new AnnotationMatchingPointcut(null, Fenced.class, true);

  private final ListableBeanFactory beans;
  private final Environment environment;
  private final SingletonSupplier<Fence> fence;
  private final StaleEntities entities;
  private final Map<Method, FencedMethod> methods = new ConcurrentHashMap<>();

  FencedAdvisor(ListableBeanFactory beans, Environment environment) {
    this.beans = beans;
    this.environment = environment;
    entities = new StaleEntities(beans);
    // Advisors are created before the post-processors that the DataSource needs.
    fence = SingletonSupplier.of(() -> findFence(beans));
  }

  /** Without a DataSource, an application's own Fence bean would take keys that fence nothing. */
  private static Fence findFence(ListableBeanFactory beans) {
    var _ = beans.getBean(DataSourceHook.class).dataSource();
    Fence fence = beans.getBean(Fence.class);
    // No post-processor has seen a bean that was registered as an instance.
    fence.beforeWork(StaleEntities::update);
    return fence;
  }

  @Override
  public Pointcut getPointcut() {
    return POINTCUT;
  }

  @Override
  public Advice getAdvice() {
    return this;
  }

  /**
   * This advisor runs just outside the transaction, so that a call that is not authorized takes no
   * key.
   */
  @Override
  public int getOrder() {
    int order = LOWEST_PRECEDENCE;
    for (Ordered advisor :
        beans
            .getBeansOfType(BeanFactoryTransactionAttributeSourceAdvisor.class, false, false)
            .values()) {
      order = Math.min(order, advisor.getOrder());
    }
    return order == HIGHEST_PRECEDENCE ? order : order - 1;
  }

  @Override
  public @Nullable Object invoke(MethodInvocation call) throws Throwable {
    Class<?> type = AopUtils.getTargetClass(Objects.requireNonNull(call.getThis()));
    return methods
        .computeIfAbsent(
            AopUtils.getMostSpecificMethod(call.getMethod(), type),
            method -> new FencedMethod(method, type, environment))
        .invoke(fence.obtain(), entities, call);
  }
}

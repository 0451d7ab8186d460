package fencedb.spring;

import fencedb.Fence;
import java.lang.reflect.Method;
import java.util.Objects;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.Advisor;
import org.springframework.aop.Pointcut;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.framework.AopInfrastructureBean;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.DefaultPointcutAdvisor;
import org.springframework.aop.support.Pointcuts;
import org.springframework.aop.support.StaticMethodMatcherPointcut;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.SingletonBeanRegistry;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.scheduling.annotation.AsyncAnnotationAdvisor;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;

/**
 * Carries the current owners into {@code @Async} methods, with an advisor on each side of Spring's.
 * A TaskDecorator would miss the application's own executors, and Boot 3.5 ignores all if there are
 * two.
 *
 * <p>This post-processor has no order, so it runs after the one that adds Spring's advisor.
 */
final class AsyncCarrier
    implements BeanPostProcessor, SmartInitializingSingleton, AopInfrastructureBean {
  private static final String ATTRIBUTE = AsyncCarrier.class.getName();
  private static final MethodInterceptor CAPTURE =
      call -> {
        ((ProxyMethodInvocation) call).setUserAttribute(ATTRIBUTE, new Handover());
        return call.proceed();
      };
  private static final MethodInterceptor RESUME =
      call -> {
        var handover = (Handover) ((ProxyMethodInvocation) call).getUserAttribute(ATTRIBUTE);
        return Objects.requireNonNull(handover).proceed(call);
      };

  private final SingletonBeanRegistry beans;

  AsyncCarrier(SingletonBeanRegistry beans) {
    this.beans = beans;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    advise(bean);
    return bean;
  }

  /** A bean that another post-processor needs can get Spring's advisor before this one exists. */
  @Override
  public void afterSingletonsInstantiated() {
    for (String name : beans.getSingletonNames()) {
      advise(beans.getSingleton(name));
    }
  }

  private static void advise(@Nullable Object bean) {
    for (Object layer = bean;
        layer instanceof Advised proxy;
        layer = AopProxyUtils.getSingletonTarget(proxy)) {
      for (Advisor advisor : proxy.getAdvisors()) {
        if (advisor instanceof AsyncAnnotationAdvisor async && proxy.indexOf(CAPTURE) < 0) {
          Pointcut carried = Pointcuts.intersection(async.getPointcut(), new NotAfterTransaction());
          int position = proxy.indexOf(async);
          proxy.addAdvisor(position + 1, new DefaultPointcutAdvisor(carried, RESUME));
          proxy.addAdvisor(position, new DefaultPointcutAdvisor(carried, CAPTURE));
        }
      }
    }
  }

  /** A listener for a transaction's end is like a message's consumer: no block waits for it. */
  private static final class NotAfterTransaction extends StaticMethodMatcherPointcut {
    @Override
    public boolean matches(Method method, Class<?> type) {
      var listener =
          AnnotatedElementUtils.findMergedAnnotation(
              AopUtils.getMostSpecificMethod(method, type), TransactionalEventListener.class);
      return listener == null || listener.phase() == TransactionPhase.BEFORE_COMMIT;
    }
  }

  /** Created on the caller's thread, and used on the executor's. */
  private static final class Handover {
    private Runnable withOwners = () -> {};
    private Runnable task = () -> {};
    private @Nullable Object result;
    private @Nullable Throwable failure;

    Handover() {
      Fence.carry(carried -> withOwners = carried).execute(() -> task.run());
    }

    @Nullable Object proceed(MethodInvocation call) throws Throwable {
      task =
          () -> {
            try {
              result = call.proceed();
            } catch (Throwable e) {
              failure = e;
            }
          };
      withOwners.run();
      if (failure != null) {
        throw failure;
      }
      return result;
    }
  }
}

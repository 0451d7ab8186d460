package fencedb.spring;

import java.io.IOException;
import java.lang.reflect.Method;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.BeanDefinitionRegistryPostProcessor;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.PriorityOrdered;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Fails the creation of a bean whose {@link Fenced} method is invalid or would run unfenced. */
final class BeanChecks
    implements BeanDefinitionRegistryPostProcessor, PriorityOrdered, SmartInitializingSingleton {
  private final ConfigurableApplicationContext context;
  private final Map<Class<?>, Set<Method>> checked = new ConcurrentHashMap<>();
  private final Map<String, Method> needProxies = new ConcurrentHashMap<>();

  BeanChecks(ConfigurableApplicationContext context) {
    this.context = context;
  }

  @Override
  public int getOrder() {
    return HIGHEST_PRECEDENCE;
  }

  /** As a bean, the post-processor would miss the beans that other post-processors need. */
  @Override
  public void postProcessBeanDefinitionRegistry(BeanDefinitionRegistry registry) {
    context.getBeanFactory().addBeanPostProcessor(new Inspector());
  }

  private final class Inspector implements BeanPostProcessor {
    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
      for (Method method :
          checked.computeIfAbsent(ClassUtils.getUserClass(bean), BeanChecks.this::check)) {
        needProxies.put(name, method);
      }
      return bean;
    }
  }

  @Override
  public void afterSingletonsInstantiated() {
    needProxies.forEach(
        (name, method) -> {
          Object bean = context.getBeanFactory().getSingleton(name);
          if (bean != null && !AopUtils.isAopProxy(bean)) {
            throw FencedMethod.unusable(
                method,
                "Spring has not proxied its bean; if a post-processor needs it, inject it with"
                    + " @Lazy");
          }
        });
  }

  private Set<Method> check(Class<?> type) {
    Set<Method> fenced =
        MethodIntrospector.selectMethods(
            type, (ReflectionUtils.MethodFilter) FencedMethod::isFenced);
    for (Method method : fenced) {
      var _ = new FencedMethod(method, type, context.getEnvironment());
    }
    if (!fenced.isEmpty()) {
      checkCalls(type);
    }
    return fenced;
  }

  private static void checkCalls(Class<?> type) {
    try {
      SelfCalls.check(type);
    } catch (IOException | IllegalArgumentException | LinkageError e) {
      // A generated class has no file, and neither has any class of a native image.
      Log.warn(
          "cannot check that {0} calls no @Fenced method on this, which would run unfenced:"
              + " {1}",
          type.getName(), e);
    }
  }
}

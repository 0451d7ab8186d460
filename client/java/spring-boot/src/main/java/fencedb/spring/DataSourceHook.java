package fencedb.spring;

import fencedb.Fence;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.List;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.PriorityOrdered;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;

/** Makes the application's DataSource follow the current owner. */
final class DataSourceHook
    implements BeanPostProcessor, PriorityOrdered, SmartInitializingSingleton {
  private final ListableBeanFactory beans;
  private final String chosen;

  DataSourceHook(ListableBeanFactory beans, String chosen) {
    this.beans = beans;
    this.chosen = chosen;
  }

  /** Before other post-processors, so that their lazy proxies and query logs wrap the hook. */
  @Override
  public int getOrder() {
    return LOWEST_PRECEDENCE;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    return bean instanceof DataSource source && isChosen(name) ? proxy(source) : bean;
  }

  /** Checks the choice even if the application has its own Fence bean. */
  @Override
  public void afterSingletonsInstantiated() {
    var unused = dataSource();
  }

  DataSource dataSource() {
    List<String> all =
        Stream.of(beans.getBeanNamesForType(DataSource.class))
            .filter(name -> !ScopedProxyUtils.isScopedTarget(name))
            .toList();
    Assert.state(!all.isEmpty(), "Fence needs a DataSource bean; set spring.datasource.url");
    List<String> names = all.stream().filter(this::isChosen).toList();
    Assert.state(names.size() == 1, "fence.data-source must name one of the beans " + all);
    return beans.getBean(names.get(0), DataSource.class);
  }

  private boolean isChosen(String name) {
    return chosen.isEmpty()
        || chosen.equals(name)
        || List.of(beans.getAliases(name)).contains(chosen);
  }

  /** A subclass if that can override getConnection, so that the bean keeps its type. */
  private static Object proxy(DataSource source) {
    DataSource followed = Fence.followOwner(source);
    Class<?> type = source.getClass();
    var factory = new ProxyFactory(source);
    factory.setProxyTargetClass(
        !Modifier.isFinal(
            type.getModifiers() | ClassUtils.getMethod(type, "getConnection").getModifiers()));
    MethodInterceptor hook =
        call -> {
          Method method = call.getMethod();
          Method standard =
              method.getName().equals("getConnection")
                  ? ClassUtils.getMethodIfAvailable(
                      DataSource.class, "getConnection", method.getParameterTypes())
                  : null;
          return standard == null
              ? call.proceed()
              : AopUtils.invokeJoinpointUsingReflection(followed, standard, call.getArguments());
        };
    factory.addAdvice(hook);
    return factory.getProxy();
  }
}

package fencedb.spring;

import fencedb.Fence;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.sql.SQLException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.PriorityOrdered;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;

/** Makes the application's DataSource follow the current owner. */
final class DataSourceHook
    implements BeanPostProcessor, PriorityOrdered, SmartInitializingSingleton {
  static final String ROUTING =
      "with a routing DataSource, name the primary's pool in fence.data-source";
  private static final Set<String> FOLLOWED = Set.of("getConnection", "isWrapperFor");

  private final ConfigurableListableBeanFactory beans;
  private final String chosen;
  private final Set<String> wrapped = ConcurrentHashMap.newKeySet();

  DataSourceHook(ConfigurableListableBeanFactory beans, String chosen) {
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
    if (bean instanceof DataSource source && isChosen(name)) {
      wrapped.add(name);
      return proxy(source);
    } else if (bean instanceof ConfigurableTransactionManager manager) {
      OtherTransactions.watch(manager, this);
    }
    return bean;
  }

  /** Checks the choice even if the application has its own Fence bean. */
  @Override
  public void afterSingletonsInstantiated() {
    if (hasDataSource()) {
      var _ = dataSource();
    }
  }

  /** A parent's DataSource counts, because the application could write to it unfenced. */
  boolean hasDataSource() {
    return BeanFactoryUtils.beanNamesForTypeIncludingAncestors(beans, DataSource.class).length > 0;
  }

  DataSource dataSource() {
    String name = name();
    DataSource source = beans.getBean(name, DataSource.class);
    Assert.state(
        wrapped.contains(name) || followsByItself(source),
        "the bean "
            + name
            + " was created before Fence could wrap it, so nothing would be fenced; if a"
            + " post-processor or configurer needs it, give that a connection of its own, or return"
            + " Fence.followOwner(pool) from the bean's method");
    return source;
  }

  private static boolean followsByItself(DataSource source) {
    try {
      return Fence.isFollowing(source);
    } catch (SQLException e) {
      return false;
    }
  }

  /** Returns the name of the bean that Fence follows. */
  String name() {
    List<String> all =
        Stream.of(beans.getBeanNamesForType(DataSource.class))
            .filter(name -> !ScopedProxyUtils.isScopedTarget(name))
            .toList();
    Assert.state(
        !all.isEmpty(),
        "Fence needs a DataSource bean in its own context, not in a parent; set"
            + " spring.datasource.url");
    List<String> names = all.stream().filter(this::isChosen).toList();
    Assert.state(
        names.size() == 1, "fence.data-source must name one of the beans " + all + "; " + ROUTING);
    return names.get(0);
  }

  Optional<String> nameOf(@Nullable Object source) {
    return Stream.of(beans.getBeanNamesForType(DataSource.class))
        .filter(name -> beans.containsSingleton(name) && beans.getBean(name).equals(source))
        .findFirst();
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
              FOLLOWED.contains(method.getName())
                  ? ClassUtils.getMethodIfAvailable(
                      DataSource.class, method.getName(), method.getParameterTypes())
                  : null;
          return standard == null
              ? call.proceed()
              : AopUtils.invokeJoinpointUsingReflection(followed, standard, call.getArguments());
        };
    factory.addAdvice(hook);
    return factory.getProxy();
  }
}

package fencedb.spring;

import fencedb.Fence;
import fencedb.Leader;
import java.time.Duration;
import javax.sql.DataSource;
import org.springframework.aop.config.AopConfigUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.BeanDefinitionRegistryPostProcessor;
import org.springframework.boot.LazyInitializationExcludeFilter;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.jdbc.metadata.DataSourcePoolMetadataProvider;
import org.springframework.boot.jdbc.metadata.HikariDataSourcePoolMetadata;
import org.springframework.boot.sql.init.dependency.DependsOnDatabaseInitialization;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.ImportBeanDefinitionRegistrar;
import org.springframework.context.annotation.Role;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotationMetadata;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabase;
import org.springframework.util.ClassUtils;

/**
 * Enables {@link Fenced}, makes the DataSource follow the current owner, and defines a {@link
 * Fence} bean unless the application has one. A test slice gets it with
 * {@code @ImportAutoConfiguration}.
 */
@AutoConfiguration(
    beforeName = { // Boot asks the providers of pool metadata in this order
      "org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration",
      "org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration"
    })
@Import(FenceAutoConfiguration.Proxies.class)
public final class FenceAutoConfiguration {
  private static final String HIKARI = "com.zaxxer.hikari.HikariDataSource";

  FenceAutoConfiguration() {}

  @Bean
  @ConditionalOnMissingBean
  @DependsOnDatabaseInitialization
  Fence fence(DataSourceHook hook, Environment environment) {
    var properties = FenceProperties.of(environment);
    Duration lease = Durations.parse("fence.lease", properties.lease());
    Integer most = properties.maxConnections();
    return most == null
        ? new Fence(connector(hook), lease, properties.label())
        : new Fence(connector(hook), lease, properties.label(), most);
  }

  /** A test's context may have no database, or an embedded one. Only taking a key fails there. */
  private Fence.Connector connector(DataSourceHook hook) {
    if (!hook.hasDataSource() || hook.dataSource() instanceof EmbeddedDatabase) {
      return () -> hook.dataSource().getConnection();
    }
    DataSource source = hook.dataSource();
    Fence.Connector connector =
        ClassUtils.isPresent(HIKARI, getClass().getClassLoader())
            ? HikariConnector.of(source).orElse(null)
            : null;
    if (connector == null) {
      throw new IllegalStateException(
          "Fence can copy its connection settings only from HikariCP; define a Fence bean, such as"
              + " new Fence(() -> DriverManager.getConnection(url)); or, "
              + DataSourceHook.ROUTING);
    }
    return connector;
  }

  /** Nothing may ever ask for a leader's bean, which starts to campaign when it is created. */
  @Bean
  static LazyInitializationExcludeFilter fenceEagerLeaders() {
    return LazyInitializationExcludeFilter.forBeanTypes(Leader.class);
  }

  @Bean
  Shutdown fenceShutdown(ConfigurableApplicationContext context, Fence fence) {
    return new Shutdown(context, fence);
  }

  @Bean
  static DataSourceHook fenceDataSourceHook(
      ConfigurableListableBeanFactory beans, Environment environment) {
    FenceProperties.warnOfUnknown(environment);
    return new DataSourceHook(beans, FenceProperties.of(environment).dataSource());
  }

  @Bean
  @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
  static FencedAdvisor fencedAdvisor(ListableBeanFactory beans, Environment environment) {
    return new FencedAdvisor(beans, environment);
  }

  /** A post-processor without an order runs after every configuration has been read. */
  @Bean
  static BeanDefinitionRegistryPostProcessor fenceOwnTransaction() {
    return OwnTransaction::register;
  }

  @Bean
  static BeanPostProcessor fenceStaleEntities() {
    return new StaleEntities.Installer();
  }

  @Bean
  static BeanChecks fenceBeanChecks(ConfigurableApplicationContext context) {
    return new BeanChecks(context);
  }

  @Bean
  static AsyncCarrier fenceAsyncCarrier(ConfigurableListableBeanFactory beans) {
    return new AsyncCarrier(beans);
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = HIKARI)
  static class PoolMetrics {
    /** Boot's own provider reads a field of the pool, which is null in a proxy. */
    @Bean
    DataSourcePoolMetadataProvider fencePoolMetadataProvider() {
      return source ->
          HikariConnector.of(source)
              .map(found -> new HikariDataSourcePoolMetadata(found.pool()))
              .orElse(null);
    }
  }

  /** Under spring.aop.auto=false, nothing else might apply the advisor. */
  static class Proxies implements ImportBeanDefinitionRegistrar {
    @Override
    public void registerBeanDefinitions(AnnotationMetadata metadata, BeanDefinitionRegistry beans) {
      AopConfigUtils.registerAutoProxyCreatorIfNecessary(beans);
    }
  }
}

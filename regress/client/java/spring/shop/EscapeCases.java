package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import fencedb.Fence;
import fencedb.spring.FenceAutoConfiguration;
import jakarta.persistence.EntityManagerFactory;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.support.PropertySourcesPlaceholderConfigurer;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.persistenceunit.PersistenceManagedTypes;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Set-ups in which the hook seems to be installed, but might see nothing. */
final class EscapeCases extends Cases {
  private static final String UNFENCED = "is not fenced";

  static class SettingsFromATable {
    @Bean
    static PropertySourcesPlaceholderConfigurer settings(DataSource source) {
      return new PropertySourcesPlaceholderConfigurer();
    }
  }

  @Case
  void anEarlyDataSourceIsRefused() {
    assertStartFails("Fence.followOwner", pool(), SettingsFromATable.class);
    assertStartFails(
        "Fence.followOwner", pool(), SettingsFromATable.class, SetupCases.OwnFence.class);
  }

  @Case
  void anEarlyDataSourceMayFollowByItself() {
    try (var pool = pool()) {
      var source = new LazyConnectionDataSourceProxy(Fence.followOwner(pool));
      try (var context = start(source, SettingsFromATable.class, Shop.Billing.class)) {
        assertFenced(context.getBean(Shop.Billing.class)::run, inserter(source));
      }
    }
  }

  static class NeedsBilling {
    @Bean
    static BeanFactoryPostProcessor early(Shop.Billing billing) {
      return beans -> {};
    }
  }

  @Case
  void anEarlyFencedBeanIsRefused() {
    assertStartFails("has not proxied", pool(), Shop.Billing.class, NeedsBilling.class);
  }

  @EnableAsync
  static class NeedsMailer implements BeanPostProcessor {
    @Autowired Shop.Mailer mailer;
  }

  @Case
  void anEarlyAsyncBeanIsFenced() {
    try (var context = start(pool(), Shop.Mailer.class, NeedsMailer.class)) {
      var mailer = context.getBean(Shop.Mailer.class);
      assertFenced(billing::run, name -> mailer.post(() -> save(name)).join());
    }
  }

  @Case
  void aParentsDataSourceIsRefused() {
    try (var child = new AnnotationConfigApplicationContext()) {
      child.setParent(shop);
      child.register(FenceAutoConfiguration.class);
      assertThatThrownBy(child::refresh).hasMessageContaining("parent");
    }
  }

  @Case
  void aConnectionFromBeforeTheBlockIsFenced() throws SQLException {
    try (Connection early = jdbc.getDataSource().getConnection()) {
      assertFenced(billing::run, inserter(new SingleConnectionDataSource(early, true)));
    }
  }

  @EnableTransactionManagement
  static class OnSecond {
    @Bean
    JdbcTransactionManager manager(DataSource source2) {
      return new JdbcTransactionManager(source2);
    }
  }

  private static List<String> warningsOfCalls(Consumer<Shop.Billing> calls, Class<?> manager) {
    try (var context =
        start(pool(), unpooled(), Shop.Billing.class, manager, "fence.data-source=source1")) {
      return warningsOf(UNFENCED, () -> calls.accept(context.getBean(Shop.Billing.class)));
    }
  }

  @Case
  void aTransactionOnAnotherDataSourceGetsOneWarning() {
    Consumer<Shop.Billing> calls =
        bean ->
            bean.run(
                () -> {
                  bean.read(() -> {});
                  bean.transact(() -> {});
                  bean.transact(() -> {});
                  inTransaction(() -> save("fenced"));
                });
    assertThat(warningsOfCalls(calls, OnSecond.class))
        .singleElement()
        .asString()
        .contains("Billing.transact", "source1", "source2");
  }

  @EnableTransactionManagement
  static class OwnPool {
    @Bean
    LocalContainerEntityManagerFactoryBean factory() {
      var factory = new LocalContainerEntityManagerFactoryBean();
      factory.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
      factory.setManagedTypes(PersistenceManagedTypes.of(Shop.Invoice.class.getName()));
      factory.setJpaPropertyMap(
          Map.of("jakarta.persistence.jdbc.url", System.getProperty("admin")));
      return factory;
    }

    @Bean
    JpaTransactionManager manager(EntityManagerFactory factory) {
      return new JpaTransactionManager(factory);
    }
  }

  @Case
  void anEntityManagerFactoryWithItsOwnPoolGetsAWarning() {
    assertThat(warningsOfCalls(bean -> bean.transact(() -> {}), OwnPool.class))
        .singleElement()
        .asString()
        .contains("source1", "no bean");
  }

  @EnableTransactionManagement
  static class Routed {
    @Bean
    DataSource router(DataSource source1, DataSource source2) {
      var router =
          new AbstractRoutingDataSource() {
            @Override
            protected Object determineCurrentLookupKey() {
              return TransactionSynchronizationManager.isCurrentTransactionReadOnly();
            }
          };
      router.setTargetDataSources(Map.of(false, source1, true, source2));
      router.initialize();
      return new LazyConnectionDataSourceProxy(router);
    }

    @Bean
    JdbcTransactionManager manager(DataSource router) {
      return new JdbcTransactionManager(router);
    }
  }

  @Case
  void routingNeedsTheNameOfThePrimarysPool() {
    assertStartFails("name the primary's pool", pool(), pool(), Routed.class);
    try (var context =
        start(pool(), pool(), Routed.class, Shop.Billing.class, "fence.data-source=source1")) {
      var router = context.getBean("router", DataSource.class);
      var bean = context.getBean(Shop.Billing.class);
      Runnable calls =
          () -> {
            assertFenced(bean::transact, inserter(router));
            waitForRelease();
            bean.read(() -> new JdbcTemplate(router).execute("SELECT 1"));
          };
      assertThat(warningsOf(UNFENCED, calls)).isEmpty();
    }
  }
}

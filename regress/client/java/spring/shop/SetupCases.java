package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import com.zaxxer.hikari.HikariDataSource;
import com.zaxxer.hikari.util.Credentials;
import fencedb.Fence;
import io.micrometer.core.instrument.MeterRegistry;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.logging.Logger;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.postgresql.ds.PGSimpleDataSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.PropertyAccessorFactory;
import org.springframework.boot.jdbc.DataSourceUnwrapper;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.transaction.support.TransactionTemplate;

/** The DataSource, Fence's own connections, the properties, and shutdown. */
final class SetupCases extends Cases {
  private static void assertFenced(ApplicationContext context, String source) {
    assertFenced(
        context.getBean(Shop.Billing.class)::run,
        inserter(context.getBean(source, DataSource.class)));
  }

  @Case
  void thePoolKeepsItsTypeAndCannotBeUnwrapped() throws SQLException {
    assertFenced(
        billing::run,
        inserter(shop.getBean(HikariDataSource.class).unwrap(HikariDataSource.class)));
  }

  @Case
  void thePoolsMetricsWork() {
    MeterRegistry meters = shop.getBean(MeterRegistry.class);
    billing.transact(
        () -> assertThat(meters.get("jdbc.connections.active").gauge().value()).isOne());
    assertThat(meters.get("hikaricp.connections.usage").timer().count()).isPositive();
  }

  @Case
  void thePropertiesApply() {
    try (var context =
        start(pool(), Shop.Billing.class, "fence.namespace=other", "fence.lease=1h30m")) {
      context
          .getBean(Shop.Billing.class)
          .run(
              () -> {
                assertThat(
                        Admin.ask(
                            "SELECT namespace FROM fence.fence_leases WHERE remaining_ms >"
                                + " 3600000"))
                    .containsExactly("other");
                assertThat(Admin.ask("SELECT label FROM fence.fence_candidates"))
                    .containsExactly("shop-1");
              });
    }
    assertStartFails("fence.lease must be a duration", pool(), "fence.lease=30");
    assertStartFails("maxConnections must be at least 3", pool(), "fence.max-connections=2");
  }

  @Case
  void callsTakeTurnsUnlessThePropertyAllowsAnotherConnection() {
    var warnings = new CopyOnWriteArrayList<String>();
    Logger logger = Logger.getLogger("fencedb");
    logger.setFilter(event -> warnings.add(event.getMessage()));
    try {
      behindABlockedCall(
          "fence.namespace=turns",
          second -> {
            waitUntil(
                () ->
                    warnings.stream()
                        .anyMatch(line -> line.matches("calls-queued.*fence.max-connections.*")));
            assertThat(second).isNotDone();
          });
    } finally {
      logger.setFilter(null);
    }
    behindABlockedCall(
        "fence.max-connections=3",
        second -> assertThat(second).succeedsWithin(Duration.ofMinutes(1)));
  }

  /** Holds up a session's first query, and gives the check a call for another key. */
  private static void behindABlockedCall(String property, Consumer<CompletableFuture<Void>> check) {
    var blocked = new CompletableFuture<Boolean>();
    var freed = new CompletableFuture<Boolean>();
    MethodInterceptor gate =
        call -> {
          if (call.getMethod().getName().equals("prepareStatement") && blocked.complete(true)) {
            freed.join();
          }
          return call.proceed();
        };
    HikariDataSource pool = pool();
    pool.setDataSource(
        new DelegatingDataSource(unpooled()) {
          @Override
          public Connection getConnection(String user, String password) throws SQLException {
            var proxies = new ProxyFactory(Connection.class, gate);
            proxies.setTarget(super.getConnection(user, password));
            return (Connection) proxies.getProxy();
          }
        });
    try (var context = start(pool, property)) {
      Fence fence = context.getBean(Fence.class);
      Function<String, CompletableFuture<Void>> call =
          key ->
              CompletableFuture.runAsync(
                  () -> fence.key("app", key).acquire(_ -> {}), Thread::startVirtualThread);
      CompletableFuture<Void> first = call.apply("blocked");
      blocked.join();
      CompletableFuture<Void> second = call.apply("free");
      try {
        check.accept(second);
      } finally {
        freed.complete(true);
      }
      CompletableFuture.allOf(first, second).join();
    }
  }

  @Case
  void aMisspeltPropertyGetsAWarning() {
    assertThat(System.getenv()).containsKey("FENCE_URL");
    assertThat(warningsOf(() -> start(pool(), "fence.leas=1s", "fence.dataSource=source1").close()))
        .anyMatch(line -> line.contains("unknown properties [fence.leas]"));
  }

  @Case
  void oneOfSeveralDataSourcesMustBeNamed() throws SQLException {
    String message = "fence.data-source must name one of the beans [source1, source2]";
    assertStartFails(message, pool(), pool());
    assertStartFails(message, pool(), pool(), OwnFence.class, "fence.data-source=typo");
    DataSource other = unpooled();
    try (var context = start(other, pool(), Shop.Billing.class, "fence.data-source=source2")) {
      assertThat(context.getBean("source1")).isSameAs(other);
      assertThat(Fence.isFollowing(other)).isFalse();
      assertThat(Fence.isFollowing(context.getBean("source2", DataSource.class))).isTrue();
      assertFenced(context, "source2");
    }
  }

  /** The Fence bean depends on a bean with fenced methods. */
  static class OwnFence extends Shop.Billing {
    @Bean
    Fence own() {
      return new Fence(unpooled()::getConnection, Duration.ofMinutes(5), "shop-1");
    }
  }

  @Case
  void anotherKindOfDataSourceNeedsAFenceBean() {
    assertStartFails("define a Fence bean", unpooled());
    try (var context = start(unpooled(), OwnFence.class)) {
      assertFenced(context, "source1");
    }
  }

  @Case
  void aDataSourceMayBeWrappedTwice() {
    try (var pool = pool();
        var context = start(Fence.followOwner(pool), Shop.Billing.class)) {
      assertFenced(context, "source1");
    }
  }

  @Case
  void aLazyProxyAboveTheHookFencesACallersTransaction() {
    assertLazyAndFenced(new LazyConnectionDataSourceProxy(jdbc.getDataSource()), billing);
  }

  @Case
  void aLazyProxyBeneathTheHookFencesACallersTransaction() {
    try (var pool = pool();
        var context = start(new LazyConnectionDataSourceProxy(pool), Shop.Billing.class)) {
      assertLazyAndFenced(context.getBean(DataSource.class), context.getBean(Shop.Billing.class));
    }
  }

  @Case
  void aLazyProxyBetweenTwoHooksFencesACallersTransaction() {
    try (var context =
        start(new LazyConnectionDataSourceProxy(jdbc.getDataSource()), Shop.Billing.class)) {
      assertLazyAndFenced(context.getBean(DataSource.class), context.getBean(Shop.Billing.class));
    }
  }

  private static void assertLazyAndFenced(DataSource lazy, Shop.Billing bean) {
    var pool = DataSourceUnwrapper.unwrap(lazy, HikariDataSource.class);
    var transactions = new TransactionTemplate(new DataSourceTransactionManager(lazy));
    assertCausedByRefusal(
        () ->
            transactions.executeWithoutResult(
                status -> {
                  assertThat(pool.getHikariPoolMXBean().getActiveConnections()).isZero();
                  bean.run(() -> {});
                  Admin.depose();
                  inserter(lazy).accept("late");
                }));
    assertFenced(
        body -> transactions.executeWithoutResult(status -> bean.run(body)), inserter(lazy));
  }

  @Case
  void fenceNeedsNoConnectionOfThePool() throws Exception {
    var pool = pool();
    try (var context = start(pool, Shop.Billing.class);
        Connection only = pool.getConnection()) {
      assertThat(context.getBean(Shop.Billing.class).call("k", Admin::held))
          .containsExactly("app/k");
      assertThat(only.isClosed()).isFalse();
    }
  }

  @Case
  void fenceConnectsWithThePoolsPropertiesAndInitSql() {
    var byClass = pool();
    byClass.setJdbcUrl(null);
    byClass.setDataSourceClassName(PGSimpleDataSource.class.getName());
    byClass.addDataSourceProperty("url", URL);
    Map.of("url", pool(), "class", byClass)
        .forEach(
            (name, pool) -> {
              pool.addDataSourceProperty("options", "-c shop.name=" + name);
              pool.setConnectionInitSql("INSERT INTO login VALUES (current_setting('shop.name'))");
              try (var context = start(pool, Shop.Billing.class)) {
                context.getBean(Shop.Billing.class).settle(1L);
                assertThat(pool.isRunning()).isFalse();
              }
            });
    assertThat(Admin.ask("TABLE login")).containsOnly("class", "url");
  }

  @Case
  void fenceReconnectsWithARotatedPassword() {
    Admin.SQL.execute("CREATE ROLE rotated LOGIN PASSWORD '" + PASSWORD + "' IN ROLE " + USER);
    var pool = pool();
    pool.setUsername("rotated");
    try (var context = start(pool, Shop.Billing.class)) {
      var bean = context.getBean(Shop.Billing.class);
      bean.settle(1L);
      Admin.SQL.execute("ALTER ROLE rotated PASSWORD 'new'");
      var settings = PropertyAccessorFactory.forBeanPropertyAccess(pool);
      Class<?> provider = settings.getPropertyType("credentialsProvider"); // HikariCP 7
      if (provider == null) {
        pool.setPassword("new");
      } else {
        MethodInterceptor login = call -> Credentials.of("rotated", "new");
        settings.setPropertyValue("credentialsProvider", ProxyFactory.getProxy(provider, login));
      }
      assertThat(
              Admin.ask(
                  "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename ="
                      + " 'rotated'"))
          .isNotEmpty();
      assertThat(bean.settle(2L)).contains("orders/order-2");
    }
  }

  @Case
  void aStoppedContextCanStartAgain() {
    try (var context = start(pool(), Shop.Billing.class)) {
      context.stop();
      context.start();
      assertFenced(context, "source1");
    }
  }

  @Case
  void closingTheContextLetsAJobCommit() {
    assertClosingLetsAJobCommit(start(OwnFence.class, pool()));
  }

  void assertClosingLetsAJobCommit(ConfigurableApplicationContext context) {
    String key = "closing " + context.getId();
    // Spring may destroy any bean that the job needs before Fence. Here it is the pool.
    context.getBeanFactory().registerDependentBean("own", "source1");
    Consumer<String> insert = inserter(context.getBean(DataSource.class));
    var bean = context.getBean(Shop.Billing.class);
    bean.job("done", () -> {});
    var closed = new CompletableFuture<Boolean>();
    bean.job(
        key,
        () -> {
          new Thread(
                  () -> {
                    context.close();
                    closed.complete(true);
                  })
              .start();
          waitUntil(
              () ->
                  String.valueOf(catchThrowable(() -> bean.job("done", () -> {})))
                      .contains("closed"));
          insert.accept("first");
        });
    assertThat(closed).succeedsWithin(Duration.ofMinutes(1));
    waitForRelease();
    billing.job(key, () -> save("again"));
    assertThat(Admin.stored()).containsExactly("first");
  }
}

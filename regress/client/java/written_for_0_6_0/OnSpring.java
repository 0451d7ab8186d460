package written_for_0_6_0;

import static written_for_0_6_0.Checks.URL;
import static written_for_0_6_0.Checks.ask;
import static written_for_0_6_0.Checks.createNotes;
import static written_for_0_6_0.Checks.depose;
import static written_for_0_6_0.Checks.labelOf;
import static written_for_0_6_0.Checks.same;
import static written_for_0_6_0.Checks.takeNotes;
import static written_for_0_6_0.Checks.thrown;

import com.zaxxer.hikari.HikariDataSource;
import fencedb.Fence;
import fencedb.FenceException.Contended;
import fencedb.FenceException.Refused;
import fencedb.Key;
import fencedb.spring.FenceAutoConfiguration;
import fencedb.spring.FenceLockProvider;
import fencedb.spring.Fenced;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Primary;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import written_for_0_6_0.Checks.Step;

/**
 * Uses every public name, attribute and property of fence-spring-boot 0.6.0, and passes on that
 * release. Never adapt it to a later one.
 */
@EnableAsync
@EnableTransactionManagement
@Import(OnSpring.Shop.class)
@ImportAutoConfiguration(FenceAutoConfiguration.class)
class OnSpring {
  private static final Duration HOUR = Duration.ofHours(1);

  public record Order(int id) {}

  @Entity(name = "cart")
  static class Cart {
    @Id int id;
    @ElementCollection List<String> items;
  }

  static class Shop {
    private final JdbcTemplate jdbc;

    Shop(DataSource source) {
      jdbc = new JdbcTemplate(source);
    }

    void write(String note) {
      jdbc.update("INSERT INTO hooked VALUES (?)", note);
    }

    @Async
    CompletableFuture<Boolean> hasAnOwner() {
      return CompletableFuture.completedFuture(Fence.current().isPresent());
    }

    @Fenced(key = "'order-' + #order.id")
    void ship(Order order, Step step) throws Exception {
      step.run();
    }

    @Fenced(key = "#p0", namespace = "queue", waitFor = "PT1M")
    long waitFor(String key) {
      return Fence.current().orElseThrow().epoch();
    }

    @Fenced(key = "billing", minInterval = "${shop.interval}")
    @Transactional(rollbackFor = Exception.class)
    void bill(String note, Step step) throws Exception {
      write(note);
      step.run();
    }

    @Fenced(key = "billing")
    @Scheduled(cron = Scheduled.CRON_DISABLED)
    void remind() {
      write("reminded");
    }

    @Fenced(key = "stalled", waitFor = "1min", maxStall = "500ms")
    void stall() throws InterruptedException {
      Fence.current().orElseThrow().sleep(ChronoUnit.FOREVER.getDuration());
    }

    @Fenced(key = "held", waitFor = "1min", maxHold = "500ms")
    void hold() throws InterruptedException {
      Fence.current().orElseThrow().sleep(Duration.ofMinutes(1));
    }
  }

  @Bean
  @Primary
  HikariDataSource chosen() {
    var pool = new HikariDataSource();
    pool.setJdbcUrl(URL);
    pool.setMaximumPoolSize(2);
    return pool;
  }

  /** With a second pool, the application starts only if fence.data-source names one. */
  @Bean
  HikariDataSource other() {
    return chosen();
  }

  @Bean
  JdbcTransactionManager transactions(DataSource source) {
    return new JdbcTransactionManager(source);
  }

  public static void main(String[] arguments) throws Exception {
    createNotes();
    try (var context = start("fence.lease=1h", "fence.label=shop-1", "fence.namespace=shop");
        var rival = new Fence(Checks::connect, HOUR, "rival")) {
      Shop shop = context.getBean(Shop.class);
      own(shop);
      contend(shop, rival);
      keepAList(shop, context.getBean(DataSource.class));
      lock(shop, context.getBean(Fence.class), rival);
    }
    try (var context = start("fence.lease=500ms")) {
      thrown(Refused.class, context.getBean(Shop.class)::stall);
      thrown(Refused.class, context.getBean(Shop.class)::hold);
      // The key has had an owner only if this is the default namespace.
      Key held = context.getBean(Fence.class).key("app", "held").waitFor(Duration.ofMinutes(1));
      held.acquire(owner -> same(true, owner.epoch() > 1));
    }
    System.out.println("done");
  }

  private static ConfigurableApplicationContext start(String... properties) {
    return new SpringApplicationBuilder(OnSpring.class)
        .web(WebApplicationType.NONE)
        .properties("fence.data-source=chosen", "shop.interval=22h")
        .properties(properties)
        .run();
  }

  private static void own(Shop shop) throws Exception {
    Step losing =
        () -> {
          same("shop-1", labelOf("shop", "order-7"));
          same(true, shop.hasAnOwner().get());
          shop.write("owned");
          depose("shop", "order-7");
          shop.write("late");
        };
    same("ZF003", thrown(Refused.class, () -> shop.ship(new Order(7), losing)).code());
    same("owned", takeNotes());
  }

  private static void contend(Shop shop, Fence rival) throws Exception {
    whileHeld(
        rival.key("shop", "order-8"),
        () -> thrown(Contended.class, () -> shop.ship(new Order(8), () -> {})));
    whileHeld(rival.key("shop", "billing"), shop::remind);
    whileHeld(rival.key("shop", "billing"), () -> shop.bill("busy", () -> {}));
    Step failing =
        () -> {
          throw new IllegalStateException("the run fails");
        };
    thrown(IllegalStateException.class, () -> shop.bill("undone", failing));
    shop.bill("billed", () -> {});
    shop.bill("skipped", () -> {});
    same("billed", takeNotes());

    var epoch = new FutureTask<>(() -> shop.waitFor("next"));
    whileHeld(
        rival.key("queue", "next"),
        () -> {
          new Thread(epoch).start();
          String waiter =
              "SELECT label FROM fence.fence_candidates WHERE key = 'next' AND position = 1";
          while (!epoch.isDone() && ask(waiter).isEmpty()) {
            Thread.onSpinWait();
          }
        });
    same(2L, epoch.get(1, TimeUnit.MINUTES));
  }

  private static void keepAList(Shop shop, DataSource source) throws Exception {
    ask("CREATE TABLE cart AS SELECT 1 AS id");
    ask("CREATE TABLE cart_items AS SELECT 1 AS cart_id, 'pen' AS items");
    var jpa = new LocalContainerEntityManagerFactoryBean();
    jpa.setDataSource(source);
    jpa.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
    jpa.setPackagesToScan(Cart.class.getPackageName());
    jpa.afterPropertiesSet();
    try (var factory = jpa.getObject();
        var view = factory.createEntityManager()) {
      // Open-in-view binds its session like this.
      TransactionSynchronizationManager.bindResource(factory, new EntityManagerHolder(view));
      List<String> items = view.find(Cart.class, 1).items;
      shop.ship(new Order(9), () -> {});
      same(List.of("pen"), List.copyOf(items));
      TransactionSynchronizationManager.unbindResource(factory);
    }
  }

  private static void whileHeld(Key key, Step step) throws Exception {
    key.acquire(owner -> Fence.unfenced(step::run));
  }

  private static void lock(Shop shop, Fence fence, Fence rival) throws Exception {
    var task = new LockConfiguration(Instant.now(), "task", HOUR, Duration.ZERO);
    SimpleLock lock =
        new FenceLockProvider(fence)
            .lock(task)
            .orElseThrow()
            .extend(HOUR, Duration.ZERO)
            .orElseThrow();
    same(Optional.empty(), new FenceLockProvider(rival).lock(task));
    shop.write("locked");
    depose("shedlock", "task");
    thrown(RuntimeException.class, () -> shop.write("late"));
    thrown(Refused.class, lock::unlock);
    same("locked", takeNotes());

    var hourly = new LockConfiguration(Instant.now(), "hourly", HOUR, HOUR);
    same(Optional.empty(), new FenceLockProvider(fence, busy -> Optional.empty()).lock(hourly));
    var unlocked = new ArrayList<String>();
    LockProvider both =
        new FenceLockProvider(fence, free -> Optional.of(() -> unlocked.add(free.getName())));
    both.lock(hourly).orElseThrow().unlock();
    same(List.of("hourly"), unlocked);
    same(Optional.empty(), both.lock(hourly));
  }
}

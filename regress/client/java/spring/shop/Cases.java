package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import com.zaxxer.hikari.HikariDataSource;
import fencedb.Fence;
import fencedb.FenceException.Refused;
import fencedb.spring.FenceAutoConfiguration;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.awaitility.Awaitility;
import org.slf4j.LoggerFactory;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * Runs every case, or those that match the property `only`, and writes its outcome to a file of its
 * name. Also has what cases share.
 */
abstract class Cases {
  @Retention(RetentionPolicy.RUNTIME)
  @interface Case {}

  static final String URL = System.getProperty("spring.datasource.url");
  static final String USER = System.getProperty("spring.datasource.username");
  static final String PASSWORD = System.getProperty("spring.datasource.password");
  static ConfigurableApplicationContext shop;

  final Shop.Billing billing = shop.getBean(Shop.Billing.class);
  final Shop.Invoices invoices = shop.getBean(Shop.Invoices.class);
  final JdbcTemplate jdbc = shop.getBean(JdbcTemplate.class);

  public static void main(String[] arguments) throws Exception {
    try (var started = SpringApplication.run(Shop.class)) {
      shop = started;
      for (Cases cases :
          List.of(
              new AnnotationCases(),
              new TransactionCases(),
              new JobCases(),
              new EntityCases(),
              new WalletCases(),
              new BasketCases(),
              new EscapeCases(),
              new AsyncCases(),
              new ShedLockCases(),
              new CheckCases(),
              new NeighbourCases(),
              new SetupCases())) {
        Method[] methods = cases.getClass().getDeclaredMethods();
        Arrays.sort(methods, Comparator.comparing(Method::getName));
        for (Method method : methods) {
          if (method.isAnnotationPresent(Case.class) && isChosen(method.getName())) {
            Files.writeString(
                Path.of(arguments[0], method.getName()), outcome(() -> method.invoke(cases)));
          }
        }
      }
      for (Class<?> bean : CheckCases.class.getDeclaredClasses()) {
        var fails = bean.getAnnotation(CheckCases.Fails.class);
        if (fails != null && isChosen(bean.getSimpleName())) {
          Files.writeString(
              Path.of(arguments[0], bean.getSimpleName()),
              outcome(() -> assertStartFails(fails.value(), pool(), bean)));
        }
      }
    }
  }

  private static boolean isChosen(String name) {
    return name.matches(System.getProperty("only", ".*"));
  }

  /** On a thread of its own, so that a failed case leaves no owner current for the next. */
  private static String outcome(ThrowingCallable test) {
    return CompletableFuture.supplyAsync(() -> run(test), task -> new Thread(task).start()).join();
  }

  private static String run(ThrowingCallable test) {
    Admin.depose();
    Admin.SQL.update("DELETE FROM invoice; UPDATE shedlock SET lock_until = '2000-01-01'");
    try {
      test.call();
      assertThat(Fence.current()).isEmpty();
      // A release that is slow goes on in the background.
      waitUntil(
          () ->
              Admin.ask("SELECT key FROM fence.fence_candidates WHERE label = 'shop-1'").isEmpty());
      waitUntil(
          () ->
              shop.getBean(HikariDataSource.class).getHikariPoolMXBean().getActiveConnections()
                  == 0);
      return "passed";
    } catch (Throwable e) {
      var trace = new StringWriter();
      (e instanceof InvocationTargetException ? e.getCause() : e)
          .printStackTrace(new PrintWriter(trace));
      return trace.toString();
    }
  }

  void save(String name) {
    invoices.saveAll(List.of(new Shop.Invoice(name)));
  }

  static Consumer<String> inserter(DataSource source) {
    return name -> new JdbcTemplate(source).update("INSERT INTO invoice VALUES (?)", name);
  }

  static void inTransaction(Runnable body) {
    shop.getBean(TransactionTemplate.class).executeWithoutResult(status -> body.run());
  }

  /** Open-in-view binds an EntityManager like this, which keeps its connection between blocks. */
  static void inView(Runnable request) {
    var factory = shop.getBean(EntityManagerFactory.class);
    try (EntityManager entities = factory.createEntityManager()) {
      TransactionSynchronizationManager.bindResource(factory, new EntityManagerHolder(entities));
      request.run();
    } finally {
      TransactionSynchronizationManager.unbindResource(factory);
    }
  }

  /** An owner's write is stored, a deposed owner's is refused, and the next owner's is stored. */
  static void assertFenced(Consumer<Runnable> block, Consumer<String> write) {
    block.accept(() -> write.accept("first"));
    waitForRelease();
    assertThatThrownBy(
            () ->
                block.accept(
                    () -> {
                      Admin.depose();
                      write.accept("late");
                    }))
        .isInstanceOf(Refused.class);
    block.accept(() -> write.accept("next"));
    assertThat(Admin.stored()).containsExactly("first", "next");
  }

  /** The block's changes are flushed when its caller commits, which needs the key. */
  void assertCallerIsFenced(Consumer<Runnable> block) {
    // Unlike a repository's save, persist sends no statement.
    EntityManager entities = shop.getBean(EntityManager.class);
    assertCausedByRefusal(
        () ->
            inTransaction(
                () -> {
                  block.accept(() -> entities.persist(new Shop.Invoice("late")));
                  Admin.depose();
                }));
    inTransaction(
        () -> {
          block.accept(() -> entities.persist(new Shop.Invoice("next")));
          assertThat(Admin.held()).hasSize(1);
        });
    assertThat(Admin.stored()).containsExactly("next");
  }

  void assertOtherTransactionIsRefused(Consumer<Runnable> block) {
    new TransactionTemplate(new DataSourceTransactionManager(unpooled()))
        .executeWithoutResult(
            status -> {
              jdbc.execute("SELECT 1"); // binds a connection of Fence's DataSource too
              assertThatThrownBy(() -> block.accept(() -> {}))
                  .hasMessageContaining("not on Fence's DataSource");
            });
  }

  static void assertCausedByRefusal(ThrowingCallable action) {
    assertThatThrownBy(action).hasStackTraceContaining(Refused.class.getName());
  }

  static void waitUntil(Callable<Boolean> condition) {
    Awaitility.await()
        .pollInSameThread()
        .pollInterval(Duration.ofMillis(5))
        .atMost(Duration.ofMinutes(1))
        .until(condition);
  }

  static void waitForRelease() {
    waitUntil(() -> Admin.held().isEmpty());
  }

  static List<String> warningsOf(Runnable action) {
    return logOf(Level.WARN, action);
  }

  static List<String> logOf(Level least, Runnable action) {
    var logger = (Logger) LoggerFactory.getLogger("fencedb");
    var events = new ListAppender<ILoggingEvent>();
    events.list = new CopyOnWriteArrayList<>();
    events.start();
    logger.addAppender(events);
    logger.setLevel(least);
    try {
      action.run();
    } finally {
      logger.setLevel(null);
      logger.detachAppender(events);
    }
    return events.list.stream().map(ILoggingEvent::getFormattedMessage).toList();
  }

  static List<String> warningsOf(String part, Runnable action) {
    return warningsOf(action).stream().filter(line -> line.contains(part)).toList();
  }

  static DataSource unpooled() {
    return new DriverManagerDataSource(URL, USER, PASSWORD);
  }

  static HikariDataSource pool() {
    var pool = new HikariDataSource();
    pool.setJdbcUrl(URL);
    pool.setUsername(USER);
    pool.setPassword(PASSWORD);
    pool.setMaximumPoolSize(1);
    return pool;
  }

  /**
   * Starts a small application. A part is a class, a property, or the bean source1, source2, ...
   */
  static AnnotationConfigApplicationContext start(Object... parts) {
    var context = new AnnotationConfigApplicationContext();
    TestPropertyValues.of("fence.lease=5m", "fence.label=shop-1", "shop.interval=1h")
        .applyTo(context);
    int sources = 0;
    for (Object part : parts) {
      if (part instanceof Class<?> type) {
        context.register(type);
      } else if (part instanceof DataSource source) {
        context.registerBean("source" + ++sources, DataSource.class, () -> source);
      } else {
        TestPropertyValues.of((String) part).applyTo(context);
      }
    }
    context.register(FenceAutoConfiguration.class);
    context.refresh();
    return context;
  }

  static void assertStartFails(String message, Object... parts) {
    assertThatThrownBy(() -> start(parts).close()).hasMessageContaining(message);
  }
}

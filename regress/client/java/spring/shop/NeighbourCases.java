package shop;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import ch.qos.logback.classic.Level;
import com.zaxxer.hikari.HikariDataSource;
import fencedb.Fence;
import fencedb.FenceException;
import fencedb.Leader;
import fencedb.spring.FenceAutoConfiguration;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import javax.sql.DataSource;
import org.springframework.boot.LazyInitializationBeanFactoryPostProcessor;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseBuilder;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseType;

/** Fence beside an application's test contexts, H2, lazy initialization and log handlers. */
final class NeighbourCases extends Cases {
  private static final String H2 = "jdbc:h2:mem:";
  private static final String NEEDS_POSTGRESQL = "Fence needs PostgreSQL, but the database is H2";
  private static final Class<?> LAZY = LazyInitializationBeanFactoryPostProcessor.class;

  private static void neverRuns() {
    throw new AssertionError("the method has run without its key");
  }

  @Case
  void withoutADataSourceOnlyAFencedCallFails() {
    start().close();
    for (Class<?> bean : List.of(Shop.Billing.class, SetupCases.OwnFence.class)) {
      try (var context = start(bean)) {
        assertThatThrownBy(() -> context.getBean(Shop.Billing.class).run(NeighbourCases::neverRuns))
            .hasMessageContaining("needs a DataSource");
      }
    }
    try (var context = start()) {
      assertThatThrownBy(
              () -> context.getBean(Fence.class).key("app", "k").acquire(owner -> neverRuns()))
          .hasMessageContaining("needs a DataSource");
    }
  }

  @Case
  void aDataSourceInAParentContextFailsTheStart() {
    try (var parent = start(pool())) {
      new ApplicationContextRunner()
          .withParent(parent)
          .withUserConfiguration(FenceAutoConfiguration.class)
          .run(child -> assertThat(child).getFailure().hasMessageContaining("not in a parent"));
    }
  }

  private static void assertOnlyAFencedCallFails(DataSource h2) {
    try (var context = start(h2, Shop.Billing.class)) {
      new JdbcTemplate(context.getBean(DataSource.class)).execute("SELECT H2VERSION()");
      assertThatThrownBy(() -> context.getBean(Shop.Billing.class).run(NeighbourCases::neverRuns))
          .isExactlyInstanceOf(FenceException.class)
          .hasMessageContainingAll(
              NEEDS_POSTGRESQL,
              "spring.autoconfigure.exclude=" + FenceAutoConfiguration.class.getName());
    }
  }

  @Case
  void aFencedCallOnH2NamesPostgreSqlAndTheWayOut() {
    var pool = new HikariDataSource();
    pool.setJdbcUrl(H2);
    assertOnlyAFencedCallFails(pool);
  }

  /** AutoConfigureTestDatabase puts such a database in the place of the pool. */
  @Case
  void onAnEmbeddedDatabaseOnlyAFencedCallFails() {
    var database = new EmbeddedDatabaseBuilder().setType(EmbeddedDatabaseType.H2).build();
    assertOnlyAFencedCallFails(database);
    database.shutdown();
  }

  @Case
  void theCoreNamesPostgreSqlOnH2() throws SQLException {
    try (var fence = new Fence(() -> DriverManager.getConnection(H2));
        Connection connection = DriverManager.getConnection(H2)) {
      assertThatThrownBy(() -> fence.key("app", "k").once(1, owner -> neverRuns()))
          .hasMessageContaining(NEEDS_POSTGRESQL);
      assertThatThrownBy(() -> Fence.install(connection)).hasMessageContaining(NEEDS_POSTGRESQL);
    }
  }

  static class Relay {
    @Bean
    Leader relay(Fence fence) {
      return fence.key("app", "relay").leader(owner -> {});
    }
  }

  @Case
  void aLeaderStartsUnderLazyInitialization() {
    try (var context = start(pool(), Relay.class, Shop.Mailer.class, LAZY)) {
      assertThat(context.getBeanFactory().getSingletonNames())
          .contains("relay")
          .noneMatch(name -> name.contains("Mailer"));
      waitUntil(() -> Admin.held().contains("app/relay"));
    }
  }

  @Case
  void theChecksAndTheShutdownRunUnderLazyInitialization() {
    assertStartFails("must name one of the beans", pool(), pool(), SetupCases.OwnFence.class, LAZY);
    assertStartFails("define a Fence bean", unpooled(), LAZY);
    new SetupCases().assertClosingLetsAJobCommit(start(SetupCases.OwnFence.class, pool(), LAZY));
  }

  /** Returns what has gone to standard error. Unlike Logback, this library hides no exception. */
  private static String withLogHandler(Consumer<String> publish, Runnable action) {
    Logger logger = Logger.getLogger("fencedb");
    var handler =
        new Handler() {
          @Override
          public void publish(LogRecord event) {
            publish.accept(event.getMessage());
          }

          @Override
          public void flush() {}

          @Override
          public void close() {}
        };
    var printed = new ByteArrayOutputStream();
    PrintStream before = System.err;
    System.setErr(new PrintStream(printed, true, UTF_8));
    logger.addHandler(handler);
    try {
      logOf(Level.INFO, action);
    } finally {
      logger.removeHandler(handler);
      System.setErr(before);
    }
    return printed.toString(UTF_8);
  }

  @Case
  void aLogHandlerThatThrowsChangesNoOutcome() {
    Runnable calls =
        () -> {
          Object[] parts = {
            pool(),
            unpooled(),
            Shop.Billing.class,
            EscapeCases.OnSecond.class,
            "fence.data-source=source1",
            "fence.leas=1s"
          };
          try (var context = start(parts)) {
            context.getBean(Shop.Billing.class).transact(() -> {});
          }
          billing.job("logged", () -> {});
          waitForRelease();
          billing.job("logged", NeighbourCases::neverRuns);
          assertFenced(billing::run, this::save);
          waitForRelease();
          Admin.occupy("app", "busy");
          billing.job("busy", NeighbourCases::neverRuns);
        };
    Consumer<String> broken =
        message -> {
          throw new NoClassDefFoundError("a part of the handler");
        };
    assertThat(withLogHandler(broken, calls))
        .contains("unknown properties [fence.leas]", "is not fenced")
        .contains("it last ran less than", "is held", "a part of the handler");
  }

  @Case
  void aLeaderOutlastsAnOutageThatFailsItsLogHandler() {
    Admin.SQL.execute("CREATE ROLE cut LOGIN PASSWORD '" + PASSWORD + "' IN ROLE " + USER);
    DataSource source = new DriverManagerDataSource(URL, "cut", PASSWORD);
    var events = new CopyOnWriteArrayList<String>();
    Consumer<String> store =
        message -> {
          try {
            new JdbcTemplate(source).update("INSERT INTO log VALUES (?)", message);
          } finally {
            events.add(message.split(":", 2)[0]);
          }
        };
    Admin.SQL.execute("CREATE TABLE log (message text); GRANT INSERT ON log TO cut");
    assertThat(withLogHandler(store, () -> leadThroughAnOutage(source, events)))
        .contains("work-failed: ", "outage: ");
    assertThat(Admin.ask("TABLE log")).anyMatch(message -> message.startsWith("outage-ended"));
  }

  private static void leadThroughAnOutage(DataSource source, List<String> events) {
    var work = new JdbcTemplate(Fence.followOwner(source));
    try (var fence = new Fence(source::getConnection, Duration.ofMinutes(5), "shop-1")) {
      Leader leader =
          fence
              .key("app", "relay")
              .leader(
                  owner -> {
                    while (true) {
                      work.execute("SELECT 1");
                      owner.sleep(Duration.ofMillis(50));
                    }
                  });
      waitUntil(() -> events.contains("acquired"));
      Admin.SQL.execute("ALTER ROLE cut CONNECTION LIMIT 0");
      Admin.ask(
          "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'cut'");
      waitUntil(() -> events.containsAll(List.of("work-failed", "outage")));
      Admin.SQL.execute("ALTER ROLE cut CONNECTION LIMIT -1");
      waitUntil(() -> leader.epoch().orElse(0) > 1 && events.contains("outage-ended"));
    }
  }
}

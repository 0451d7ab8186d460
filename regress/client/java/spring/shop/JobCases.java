package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import ch.qos.logback.classic.Level;
import fencedb.Fence;
import fencedb.FenceException.Refused;
import fencedb.spring.Fenced;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import java.io.IOException;
import java.time.LocalDate;
import java.time.ZoneId;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** When a job is done, and its tick. */
final class JobCases extends Cases {
  /** Its table refuses a negative customer. */
  @Entity(name = "charge")
  static class Charge {
    @Id
    @GeneratedValue(strategy = GenerationType.IDENTITY)
    Long id;

    int customer;
  }

  static class Jobs {
    @Fenced(key = "own", tick = "#tick")
    void plain(long tick, Runnable body) {
      body.run();
    }

    @Fenced(key = "own", tick = "#tick")
    @Transactional
    void own(long tick, Fence.Action<IOException> body) throws IOException {
      body.run();
    }

    @Fenced(key = "own", tick = "#tick")
    @Transactional(readOnly = true)
    void read(long tick, Runnable body) {
      body.run();
    }

    @Fenced(key = "own", tick = "#tick")
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    void apart(long tick, Runnable body) {
      body.run();
    }

    @Fenced(key = "dated", tick = "#day")
    void on(Object day, Runnable body) {
      body.run();
    }

    @Fenced(key = "#key", tick = "#day", minInterval = "1h")
    void moving(String key, LocalDate day, Runnable body) {
      body.run();
    }

    @Fenced(key = "#zone", tick = "today(#zone)")
    void daily(String zone, Runnable body) {
      body.run();
    }
  }

  /** Unlike the shop, it leaves the advisor of transactions at the lowest precedence. */
  @EnableTransactionManagement
  static class DefaultOrder {
    @Bean
    JdbcTransactionManager transactions(DataSource source) {
      return new JdbcTransactionManager(source);
    }
  }

  private final Jobs jobs = shop.getBean(Jobs.class);
  private final EntityManager entities = shop.getBean(EntityManager.class);
  private long tick;

  private void charge(int customer) {
    var charge = new Charge();
    charge.customer = customer;
    inTransaction(() -> entities.persist(charge));
  }

  private void failApart() {
    var apart =
        new TransactionTemplate(shop.getBean(TransactionTemplate.class).getTransactionManager());
    apart.setPropagationBehavior(TransactionTemplate.PROPAGATION_REQUIRES_NEW);
    apart.executeWithoutResult(status -> charge(-1));
  }

  private static void afterCommit(Runnable listener) {
    TransactionSynchronizationManager.registerSynchronization(
        new TransactionSynchronization() {
          @Override
          public void afterCommit() {
            listener.run();
          }
        });
  }

  private static void setRollbackOnly() {
    TransactionAspectSupport.currentTransactionStatus().setRollbackOnly();
  }

  /** Starts the latest tick again, which leaves it done. */
  private boolean wasDue() throws IOException {
    var runs = new AtomicInteger();
    waitForRelease();
    jobs.own(tick, runs::incrementAndGet);
    waitForRelease();
    return runs.get() > 0;
  }

  @Case
  void threeStartsBillEachCustomerOnceWhereverTheBadOneStands() {
    for (int position = 0; position < 5; position++) {
      int bad = position;
      Admin.SQL.update("DELETE FROM charge");
      Runnable bill =
          () ->
              IntStream.range(0, 5)
                  .forEach(
                      one -> {
                        var _ = catchThrowable(() -> charge(one == bad ? -1 : one));
                      });
      for (int start = 0; start < 3; start++) {
        waitForRelease();
        billing.job("bill-" + bad, bill);
      }
      assertThat(Admin.ask("SELECT customer FROM charge ORDER BY 1"))
          .isEqualTo(
              IntStream.range(0, 5).filter(one -> one != bad).mapToObj(String::valueOf).toList());
    }
  }

  @Case
  void aJobIsDoneIfItCatchesItsErrorAndDueIfItDoesNot() throws IOException {
    // Only the second kind of job has a transaction of its own.
    for (Consumer<Runnable> job :
        List.<Consumer<Runnable>>of(
            body -> jobs.plain(++tick, body), body -> jobs.apart(++tick, body))) {
      Runnable catches = () -> assertThatThrownBy(this::failApart);
      assertThat(warningsOf("is done, although", () -> job.accept(catches)))
          .singleElement()
          .asString()
          .contains("23514");
      assertThat(wasDue()).isFalse();
      assertThatThrownBy(() -> job.accept(this::failApart))
          .hasStackTraceContaining("charge_customer_check");
      assertThat(wasDue()).isTrue();
    }
  }

  @Case
  void unflushedChangesShareTheirFateWithTheMark() throws IOException {
    var caller = shop.getBean(TransactionTemplate.class);
    for (boolean commits : List.of(false, true)) {
      caller.executeWithoutResult(
          status -> {
            jobs.plain(++tick, () -> entities.persist(new Shop.Invoice("commits: " + commits)));
            if (!commits) {
              status.setRollbackOnly();
            }
          });
      assertThat(wasDue()).isEqualTo(!commits);
    }
    assertThat(Admin.stored()).containsExactly("commits: true");
  }

  @Case
  void aDeposedOwnersJobIsNeverDone() throws IOException {
    Runnable chargesAndIsDeposed =
        () -> {
          charge(1);
          Admin.depose();
        };
    assertThatThrownBy(() -> billing.job("deposed", chargesAndIsDeposed))
        .isInstanceOf(Refused.class);
    billing.job("deposed", () -> save("again"));
    assertThat(Admin.stored()).containsExactly("again");
    assertThatThrownBy(() -> jobs.own(++tick, chargesAndIsDeposed::run))
        .isInstanceOf(Refused.class);
    assertThat(wasDue()).isTrue();
  }

  @Case
  void aCommittedJobIsDoneAlthoughAListenersWriteFails() throws IOException {
    Fence.Action<IOException> job =
        () -> {
          save("a");
          afterCommit(this::failApart);
        };
    assertThat(
            warningsOf(
                "is done, although",
                () ->
                    assertThatThrownBy(() -> jobs.own(++tick, job))
                        .hasStackTraceContaining("charge_customer_check")))
        .singleElement()
        .asString()
        .contains("23514");
    assertThat(wasDue()).isFalse();
  }

  @Case
  void aCommittedJobIsDoneAlthoughItsKeyIsLostAtOnce() throws IOException {
    jobs.own(
        ++tick,
        () -> {
          save("a");
          afterCommit(Admin::depose);
        });
    assertThat(wasDue()).isFalse();
    jobs.read(++tick, () -> afterCommit(Admin::depose));
    assertThat(wasDue()).isFalse();
  }

  @Case
  void aJobThatSetsRollbackOnlyStaysDue() throws IOException {
    Fence.Action<IOException> job =
        () -> {
          entities.persist(new Shop.Invoice("unflushed"));
          setRollbackOnly();
        };
    assertThatThrownBy(() -> jobs.own(++tick, job)).hasMessageContaining("own transaction has not");
    assertThat(wasDue()).isTrue();
    try (var context = start(pool(), DefaultOrder.class, Jobs.class)) {
      assertThatThrownBy(() -> context.getBean(Jobs.class).own(++tick, JobCases::setRollbackOnly))
          .hasMessageContaining("is not done");
    }
    assertThatThrownBy(() -> jobs.read(tick, JobCases::setRollbackOnly))
        .hasMessageContaining("a job that only reads needs no setRollbackOnly");
    assertThat(wasDue()).isTrue();
  }

  @Case
  void aJobThatThrowsStaysDueAlthoughSpringCommits() throws IOException {
    Fence.Action<IOException> job =
        () -> {
          save("first half");
          throw new IOException();
        };
    assertThatThrownBy(() -> jobs.own(++tick, job)).isInstanceOf(IOException.class);
    assertThat(Admin.stored()).containsExactly("first half");
    assertThat(wasDue()).isTrue();
  }

  @Case
  void aJobMaySetARoleThatCannotCallFence() throws IOException {
    Admin.SQL.execute("CREATE ROLE tenant ROLE " + USER + "; GRANT ALL ON invoice TO tenant");
    jobs.own(
        ++tick,
        () -> {
          jdbc.execute("SET LOCAL ROLE tenant");
          save("a");
          afterCommit(Admin::depose);
        });
    assertThat(Admin.stored()).containsExactly("a");
    assertThat(wasDue()).isFalse();
  }

  @Case
  void onlyANewTransactionIsTheJobsOwn() throws IOException {
    var caller = shop.getBean(TransactionTemplate.class);
    caller.executeWithoutResult(
        status -> {
          jobs.apart(++tick, () -> save("apart"));
          status.setRollbackOnly();
        });
    assertThat(wasDue()).isFalse();
    caller.executeWithoutResult(
        status -> {
          jobs.read(++tick, () -> save("joined"));
          status.setRollbackOnly();
        });
    assertThat(wasDue()).isTrue();
    Runnable aborts = () -> assertThatThrownBy(() -> jdbc.execute("SELECT 1 / 0"));
    caller.executeWithoutResult(
        status -> {
          assertThatThrownBy(() -> jobs.read(++tick, aborts))
              .hasMessageContaining("an aborted transaction");
          status.setRollbackOnly();
        });
    assertThat(wasDue()).isTrue();
    assertThat(Admin.stored()).containsExactly("apart");
  }

  @Case
  void aDateRunsOnceAndABusyKeySkipsIt() {
    Admin.occupy("app", "dated");
    jobs.on(LocalDate.EPOCH, () -> save("busy"));
    Admin.depose();
    for (int day : List.of(0, 0, 1, 0)) {
      waitForRelease();
      jobs.on(
          LocalDate.ofEpochDay(day),
          () -> jdbc.update("INSERT INTO invoice VALUES (?)", "day " + day));
    }
    for (int second : List.of(86400, 86401)) { // A date counts as its midnight.
      waitForRelease();
      jobs.on(second, () -> jdbc.update("INSERT INTO invoice VALUES (?)", "second " + second));
    }
    assertThat(Admin.stored()).containsExactly("day 0", "day 1", "second 86401");
    assertThatThrownBy(() -> jobs.on("today", () -> {}))
        .hasMessageEndingWith("not java.lang.String");
    assertThatThrownBy(() -> jobs.on(null, () -> {})).hasMessageEndingWith("not null");
  }

  @Case
  void aJobWithATickAndAnIntervalAgreesWithReplicasThatHaveOnlyOne() {
    billing.job("old first", () -> save("a"));
    jobs.moving("new first", LocalDate.EPOCH, () -> save("b"));
    waitForRelease();
    jobs.moving("old first", LocalDate.EPOCH, () -> save("a again"));
    billing.job("new first", () -> save("b again"));
    assertThat(Admin.stored()).containsExactly("a", "b");
  }

  @Case
  void todayIsTheDateInTheNamedZone() {
    // These zones are 25 hours apart, so they never have the same date.
    for (String zone : List.of("Pacific/Kiritimati", "Pacific/Pago_Pago")) {
      long before = LocalDate.now(ZoneId.of(zone)).toEpochDay();
      jobs.daily(zone, () -> {});
      String stored =
          Admin.ask(
                  "SELECT encode(value, 'escape') FROM fence.fenced_values WHERE key = ? AND name ="
                      + " 'fence.tick'",
                  zone)
              .get(0);
      assertThat(Long.parseLong(stored))
          .isIn(before * 86400, LocalDate.now(ZoneId.of(zone)).toEpochDay() * 86400);
    }
  }

  @Case
  void aSkipIsAWarningOnlyIfTheCallerHoldsTheKey() {
    Runnable job = () -> billing.job("k", () -> save("never"));
    assertThat(warningsOf("skipped", () -> billing.run(job)))
        .singleElement()
        .asString()
        .contains("the caller itself holds");
    waitForRelease();
    Admin.occupy("app", "k");
    assertThat(warningsOf("skipped", job)).isEmpty();
    assertThat(logOf(Level.INFO, job)).singleElement().asString().contains("skipped", "is held");
    assertThat(Admin.stored()).isEmpty();
  }
}

package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import fencedb.Fence;
import fencedb.FenceException.Contended;
import fencedb.spring.FenceLockProvider;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Timestamp;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Function;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import org.springframework.jdbc.BadSqlGrammarException;
import org.springframework.test.util.ReflectionTestUtils;
import org.yaml.snakeyaml.Yaml;

/** The attributes of the annotation, and what a busy key does. */
final class AnnotationCases extends Cases {
  @Case
  void aKeyAndItsPartsHaveTheSameTextOnEveryReplica() throws Exception {
    for (Object key :
        List.of(
            "it's #{1} ${x} null", 7, 8L, UUID.randomUUID(), LocalDate.EPOCH, Thread.State.NEW)) {
      assertThat(billing.call(key, Admin::held)).contains("app/" + key);
      assertThat(billing.first(new Object[] {key})).contains("app/order-" + key + "-first");
    }
    for (Object key : List.of(new Object(), new Timestamp(0), List.of(new Object()))) {
      String refusal = "not " + key.getClass().getName();
      assertThatThrownBy(() -> billing.call(key, Admin::held)).hasMessageEndingWith(refusal);
      assertThatThrownBy(() -> billing.first(new Object[] {key})).hasMessageEndingWith(refusal);
    }
    assertThatThrownBy(() -> billing.first(new Object[1])).hasMessageEndingWith("which is null");
  }

  @Case
  void aNullVariableIsAnError() {
    assertThatThrownBy(() -> billing.settle(null)).hasMessageContaining("#p0, which is null");
  }

  @Case
  void aCheckedExceptionPassesUnchanged() {
    var failure = new IOException();
    assertThatThrownBy(
            () ->
                billing.call(
                    "k",
                    () -> {
                      throw failure;
                    }))
        .isSameAs(failure);
  }

  @Case
  void aCallWaitsForItsKey() {
    Admin.occupy("orders", "order-7");
    var call = CompletableFuture.supplyAsync(() -> billing.settle(7L));
    waitUntil(
        () -> call.isDone() || Admin.ask("SELECT waiters FROM fence.fence_leases").contains("1"));
    Admin.depose();
    assertThat(call.join()).containsExactly("orders/order-7");
  }

  @Case
  void aBusyKeySkipsOnlyJobsAndScheduledMethods() {
    Admin.occupy("app", "k");
    billing.scheduled();
    billing.job("k", () -> save("job"));
    assertThatThrownBy(() -> billing.run(() -> save("other"))).isInstanceOf(Contended.class);
    assertThat(Admin.stored()).isEmpty();
    Admin.depose();
    billing.scheduled();
    assertThat(Admin.stored()).containsExactly("scheduled");
  }

  /** test_spring.py passes the cells of docs/reference/clients.md as properties. */
  @Case
  void aBusyKeyAndANestedCallDoWhatTheComparisonSays() {
    Map<String, Consumer<Runnable>> calls =
        Map.of(
            "owning", billing::run,
            "owning-job", body -> billing.job("k", body),
            "scheduled", this::runScheduled);
    calls.forEach(
        (row, call) -> {
          billing.run(
              () -> assertThat(cell(call)).as(row).isEqualTo(System.getProperty("nested." + row)));
          waitForRelease();
          Admin.occupy("app", "k");
          assertThat(cell(call)).as(row).isEqualTo(System.getProperty("busy." + row));
          Admin.depose();
        });
  }

  /** A scheduled method has no parameters, so its row shows whether it has run. */
  private void runScheduled(Runnable body) {
    int before = Admin.stored().size();
    billing.scheduled();
    if (Admin.stored().size() > before) {
      body.run();
    }
  }

  /** For a key that is taken, so that work can run only by joining. */
  private static String cell(Consumer<Runnable> call) {
    var ran = new AtomicBoolean();
    try {
      call.accept(() -> ran.set(true));
      return ran.get() ? "Joins" : "Skips";
    } catch (Contended e) {
      return "`Contended`";
    }
  }

  @Case
  void aJobReportsABusyKeyInsideIt() {
    Admin.occupy("app", "k");
    assertThatThrownBy(() -> billing.job("outer", () -> billing.run(() -> {})))
        .isInstanceOf(Contended.class);
  }

  @Case
  void aFailoverWaitSkipsNothing() {
    Admin.duringFailoverWait(
        () -> {
          assertThatThrownBy(billing::scheduled)
              .isInstanceOfSatisfying(
                  Contended.class, e -> assertThat(e.isFailoverWait()).isTrue());
          assertThatThrownBy(() -> billing.job("new", () -> {})).isInstanceOf(Contended.class);
        });
  }

  @Case
  void aJobRunsUntilItHasSucceeded() {
    assertThatThrownBy(() -> billing.job("daily", () -> jdbc.execute("nonsense")))
        .isInstanceOf(BadSqlGrammarException.class);
    for (String name : List.of("second", "third")) {
      waitForRelease();
      billing.job("daily", () -> save(name));
    }
    assertThat(Admin.stored()).containsExactly("second");
  }

  @Case
  void eachLimitEndsTheKeyOfHungWork() {
    try (var context = start(pool(), Shop.Billing.class, "fence.lease=600ms")) {
      var bean = context.getBean(Shop.Billing.class);
      var locks =
          new DefaultLockingTaskExecutor(new FenceLockProvider(context.getBean(Fence.class)));
      var lock = new LockConfiguration(Instant.now(), "k", Duration.ofMillis(1), Duration.ZERO);
      List<Consumer<Runnable>> blocks =
          List.of(bean::stalling, bean::limited, body -> locks.executeWithLock(body, lock));
      for (Consumer<Runnable> block : blocks) {
        assertCausedByRefusal(
            () ->
                block.accept(
                    () -> {
                      waitForRelease();
                      save("late");
                    }));
        waitForRelease();
      }
    }
    assertThat(Admin.stored()).isEmpty();
  }

  @Case
  void durationsAreThoseOfTheOtherClientsOrIso() throws Exception {
    Map<String, Object> vectors =
        new Yaml().load(Files.readString(Path.of(System.getProperty("durations"))));
    Class<?> parser = Class.forName("fencedb.spring.Durations");
    Function<Object, Duration> parse =
        text -> ReflectionTestUtils.invokeMethod(parser, "parse", "x", text);
    ((Map<?, ?>) vectors.get("milliseconds"))
        .forEach(
            (text, value) ->
                assertThat(parse.apply(text))
                    .hasMillis((long) Math.ceil(((Number) value).doubleValue())));
    for (Object text : (List<?>) vectors.get("malformed")) {
      if (text.equals("PT1H")) { // usual in Spring
        assertThat(parse.apply(text)).hasHours(1);
      } else {
        assertThatThrownBy(() -> parse.apply(text)).hasMessageContaining("x must be a duration");
      }
    }
  }
}

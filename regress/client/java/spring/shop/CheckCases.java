package shop;

import static org.assertj.core.api.Assertions.assertThat;

import fencedb.Fence;
import fencedb.spring.Fenced;
import jakarta.annotation.PostConstruct;
import java.io.InputStream;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.function.BiConsumer;
import java.util.stream.Stream;
import org.springframework.beans.BeanUtils;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.Ordered;
import org.springframework.core.OverridingClassLoader;
import org.springframework.scheduling.annotation.Scheduled;
import reactor.core.publisher.Mono;

/** The checks when a bean is created. */
final class CheckCases extends Cases {
  /** Marks a bean that must fail with this message. Each is a case. */
  @Retention(RetentionPolicy.RUNTIME)
  @interface Fails {
    String value();
  }

  static class Base {
    long count;

    @Fenced(key = "k", waitFor = "1m")
    void run(long number, Object other) {
      assertThat(Fence.current()).isPresent();
    }
  }

  interface Template<T> {
    void step(T value);

    default void call(T value) {
      step(value);
    }
  }

  @Fails("a private method")
  static class Private {
    @SuppressWarnings("UnusedMethod")
    @Fenced(key = "k")
    private void run() {}
  }

  @Fails("a static method")
  static class Static {
    @Fenced(key = "k")
    static void run() {}
  }

  @Fails("a final method")
  static class Final {
    @Fenced(key = "k")
    final void run() {}
  }

  @Fails("an initializer")
  static class Initializer {
    @Fenced(key = "k")
    @PostConstruct
    void run() {}
  }

  @Fails("stream or publisher")
  static class ReturnsStream {
    @Fenced(key = "k")
    Stream<String> run() {
      return Stream.of();
    }
  }

  @Fails("stream or publisher")
  static class ReturnsMono {
    @Fenced(key = "k")
    Mono<String> run() {
      return Mono.empty();
    }
  }

  @Fails("stream or publisher")
  static class ReturnsFlow {
    @Fenced(key = "k")
    Flow.Publisher<String> run() {
      return subscriber -> {};
    }
  }

  @Fails("add @Async")
  static class ReturnsFuture {
    @Fenced(key = "k")
    CompletionStage<String> run() {
      return new CompletableFuture<>();
    }
  }

  @Fails("must be void")
  static class JobWithResult {
    @Fenced(key = "k", minInterval = "1h")
    int run() {
      return 1;
    }
  }

  @Fails("must be void")
  static class TickWithResult {
    @Fenced(key = "k", tick = "today('UTC')")
    int run() {
      return 1;
    }
  }

  @Fails("must be void")
  static class ScheduledWithResult {
    @Fenced(key = "k")
    @Scheduled(cron = "-")
    int run() {
      return 1;
    }
  }

  @Fails("calls it on this")
  static class CallsThis extends Base {
    void call() {
      run(1, "");
    }
  }

  @Fails("calls it on this")
  static class CallsThisWithComputedArguments extends Base {
    void call(Map<Long, String> names) {
      for (Long id : names.keySet()) {
        run(Math.max(id, count), "no. " + names.getOrDefault(id, toString()));
      }
    }
  }

  @Fails("into a plain method")
  static class CallsThisWithAnElement extends Base {
    void call(long[] ids) {
      run(ids[0], new Object());
    }
  }

  @Fails("calls it on this")
  static class CallsThisWithBranches extends Base {
    void call(int id) {
      run(
          id > 0 ? id + 1 : count++,
          switch (id) {
            case 1 -> "one";
            default -> {
              count++;
              yield "";
            }
          });
    }
  }

  @Fails("calls it on this")
  static class CallsThisThroughAVariable extends Base {
    void call() {
      Base copy = this;
      copy.run(1, "");
    }
  }

  @Fails("calls it on this")
  static class CallsThisInALambda extends Base {
    Runnable call() {
      return () -> run(1, "");
    }
  }

  @Fails("calls it on this")
  static class RefersToThis extends Base {
    BiConsumer<Long, Object> call() {
      return this::run;
    }
  }

  @Fails("calls it on this")
  static class CallsThisInAnInnerClass extends Base {
    class Inner {
      void call() {
        run(1, "");
      }
    }
  }

  @Fails("calls it on this")
  static class CallsSuper extends Base {
    void call() {
      super.run(1, "");
    }
  }

  @Fails("calls it on this")
  static class CalledByItsInterface implements Template<String> {
    @Override
    @Fenced(key = "k")
    public void step(String value) {}
  }

  @Import(Base.class)
  @Fails("has not proxied")
  static class NeedsItBeforeProxiesExist implements BeanPostProcessor, Ordered {
    @Autowired Base early;

    @Override
    public int getOrder() {
      return 0;
    }
  }

  @Fails("quote its text")
  static class UnquotedKey {
    @Fenced(key = "order-#id")
    void run(long id) {}
  }

  static class Configured {
    @Fenced(
        key = "${a.key:k}",
        namespace = "${a.namespace:}",
        waitFor = "${a.wait:}",
        tick = "${a.tick:}",
        minInterval = "${a.interval:}",
        maxStall = "${a.stall:}",
        maxHold = "${a.hold:}")
    void run(long id) {}
  }

  @Case
  void aBadAttributeFails() {
    start(pool(), Configured.class, "a.key='n' + #id.toString().bytes[0] + T(Math).abs(#id)")
        .close();
    Map.of(
            "a.key=",
            "key is empty",
            "a.key=#di",
            "no parameter #di",
            "a.key=#id +",
            "Expression [#id +]",
            "a.key=${missing}",
            "placeholder 'missing'",
            "a.wait=5",
            "waitFor must",
            "a.wait=-PT1S",
            "waitFor",
            "a.interval=0",
            "minInterval must",
            "a.stall=soon",
            "maxStall must",
            "a.hold=-PT1S",
            "maxHold",
            "a.namespace=a\0b",
            "namespace")
        .forEach(
            (property, message) -> assertStartFails(message, pool(), Configured.class, property));
  }

  @Case
  void aBadTickFails() {
    start(pool(), Configured.class, "a.tick=today('UTC').minusDays(#id)").close();
    Map.of(
            "today('Europe/Berln').minusDays(#id)", "Europe/Berln",
            "today", "cannot use today",
            "today()", "cannot use today()",
            "#day", "no parameter #day",
            "T(java.time.Instant).now()", "not java.time.Instant",
            "2027-01-31", "would subtract")
        .forEach(
            (tick, message) ->
                assertStartFails(message, pool(), Configured.class, "a.tick=" + tick));
  }

  static class CallsItsProxy extends Base {
    @Autowired CallsItsProxy self;
    @Autowired @Lazy CallsItsProxy lazy;

    @Override
    void run(long number, Object other) {
      super.run(number, other);
    }

    CallsItsProxy proxy() {
      return lazy;
    }

    void call(int i, double[] d) {
      self.run(
          (count++ * -2L + (long) (d[i] /= 1e3)) << i,
          new Object[] {
            this,
            i > 0 && count < 9 ? "a" + i : new int[i][200],
            switch (i) {
              case 1 -> 1f;
              default -> throw new IllegalStateException(toString());
            }
          });
      proxy().run(count, this);
      self.run(hashCode(), new int[i][i]);
      (i > 0 ? self : this).run(1, this);
      // The variable is the bean only when the loop begins, and in the handler only at first.
      Base next = this;
      for (int turn = 0; turn < 2; turn++, next = self) {
        if (turn > 0) {
          next.run(1, this);
        }
      }
      Base caught = this;
      try {
        caught = self;
        throw new IllegalStateException(caught.toString());
      } catch (IllegalStateException e) {
        caught.run(1, this);
      }
      Map.of(1L, this).forEach(self::run);
    }
  }

  @Case
  void aBeanMayCallItsOwnProxy() {
    try (var context = start(pool(), CallsItsProxy.class)) {
      context.getBean(CallsItsProxy.class).call(1, new double[2]);
    }
  }

  static class CallsAnother extends Base {
    @Autowired @Lazy CallsAnother other;

    void withNew(long id) {
      other.run(id, new Object());
    }

    void healthy(long[] ids) {
      other.run(ids[0], new Object());
      count = 1;
      other.run(ids[0], this);
      withNew(ids[0]);
      other.run(ids[0], "");
      for (count++; count < 3; ) {
        other.run(ids[0], "");
      }
    }
  }

  @Case
  void aBeanMayCallAnotherWithAnyArguments() {
    assertThat(warningsOf(() -> start(pool(), CallsAnother.class).close())).isEmpty();
  }

  static class WithoutFile {
    @Fenced(key = "k")
    void run() {}
  }

  @Case
  void aClassWithoutAFileGetsAWarning() throws Exception {
    var withoutFiles =
        new OverridingClassLoader(getClass().getClassLoader()) {
          @Override
          protected boolean isEligibleForOverriding(String name) {
            return name.startsWith("shop.");
          }

          @Override
          public InputStream getResourceAsStream(String name) {
            return null;
          }
        };
    Object bean = BeanUtils.instantiateClass(withoutFiles.loadClass(WithoutFile.class.getName()));
    try (var context = start(pool())) {
      assertThat(
              warningsOf(
                  () ->
                      context
                          .getBeanFactory()
                          .initializeBean(bean, WithoutFile.class.getName() + ".ORIGINAL")))
          .anyMatch(line -> line.contains("cannot check"));
    }
  }
}

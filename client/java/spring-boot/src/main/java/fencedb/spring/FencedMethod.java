package fencedb.spring;

import fencedb.Fence;
import fencedb.FenceException.Contended;
import fencedb.Key;
import fencedb.Work;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import java.util.stream.BaseStream;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.core.GenericTypeResolver;
import org.springframework.core.KotlinDetector;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.env.Environment;
import org.springframework.expression.ExpressionException;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;

/** A method with {@link Fenced}: its checks, its attributes and its calls. */
final class FencedMethod {

  private final String namespace;
  private final Function<Object[], String> name;
  private final Optional<Duration> waitFor;
  private final @Nullable TickExpression tick;
  private final Optional<Duration> minInterval;
  private final Optional<Duration> maxStall;
  private final Optional<Duration> maxHold;
  private final boolean skippable;

  FencedMethod(Method method, Class<?> type, Environment environment) {
    Fenced fenced = Objects.requireNonNull(AnnotationUtils.findAnnotation(method, Fenced.class));
    try {
      String space = environment.resolveRequiredPlaceholders(fenced.namespace());
      namespace = space.isEmpty() ? FenceProperties.of(environment).namespace() : space;
      String key = environment.resolveRequiredPlaceholders(fenced.key());
      Assert.hasText(key, "its key is empty");
      name = key.contains("#") ? new KeyExpression(key, method)::evaluate : arguments -> key;
      waitFor = duration("waitFor", fenced.waitFor(), environment);
      minInterval = duration("minInterval", fenced.minInterval(), environment);
      String tickText = environment.resolveRequiredPlaceholders(fenced.tick());
      tick = tickText.isEmpty() ? null : new TickExpression(tickText, method);

      maxStall = duration("maxStall", fenced.maxStall(), environment);
      maxHold = duration("maxHold", fenced.maxHold(), environment);
      skippable =
          isJob()
              || !AnnotatedElementUtils.findMergedRepeatableAnnotations(method, Scheduled.class)
                  .isEmpty();
      checkInterceptable(method, type);
      checkResult(method, type);
      checkLimits(key);
    } catch (IllegalArgumentException | ExpressionException e) {
      throw unusable(method, e.getMessage());
    }
  }

  private boolean isJob() {
    return tick != null || minInterval.isPresent();
  }

  static boolean isFenced(Method method) {
    return AnnotatedElementUtils.hasAnnotation(method, Fenced.class);
  }

  static IllegalStateException unusable(Method method, @Nullable String reason) {
    return new IllegalStateException(
        "cannot apply @Fenced to " + ClassUtils.getQualifiedMethodName(method) + ": " + reason);
  }

  private static Optional<Duration> duration(String name, String text, Environment environment) {
    String resolved = environment.resolveRequiredPlaceholders(text);
    return resolved.isEmpty() ? Optional.empty() : Optional.of(Durations.parse(name, resolved));
  }

  private static void checkInterceptable(Method method, Class<?> type) {
    int modifiers = method.getModifiers() & (Modifier.PRIVATE | Modifier.STATIC | Modifier.FINAL);
    Assert.isTrue(
        modifiers == 0, "Spring cannot intercept a " + Modifier.toString(modifiers) + " method");
    boolean initializes =
        AnnotatedElementUtils.isAnnotated(method, "jakarta.annotation.PostConstruct")
            || (InitializingBean.class.isAssignableFrom(type)
                && method.getName().equals("afterPropertiesSet"));
    Assert.isTrue(!initializes, "Spring cannot intercept an initializer; use an ApplicationRunner");
  }

  private void checkResult(Method method, Class<?> type) {
    Class<?> result = GenericTypeResolver.resolveReturnType(method, type);
    if (Future.class.isAssignableFrom(result) || CompletionStage.class.isAssignableFrom(result)) {
      Assert.isTrue(
          AnnotatedElementUtils.hasAnnotation(method, Async.class)
              || AnnotatedElementUtils.hasAnnotation(type, Async.class),
          "its future would outlast the key; add @Async, or return the value");
    } else {
      boolean lazy =
          BaseStream.class.isAssignableFrom(result)
              || Flow.Publisher.class.isAssignableFrom(result)
              || ReactiveAdapterRegistry.getSharedInstance().getAdapter(result) != null
              || KotlinDetector.isSuspendingFunction(method);
      Assert.isTrue(!lazy, "a stream or publisher would outlast the key; return its values");
    }
    Assert.isTrue(!skippable || result == void.class, "it can be skipped, so it must be void");
  }

  /** Lets the core check the attributes. The Fence bean may depend on the bean being checked. */
  private void checkLimits(String key) {
    Assert.isTrue(
        minInterval.map(Duration::toMillis).orElse(1L) > 0, "minInterval must be positive");
    Fence.Connector never =
        () -> {
          throw new SQLException("naming a key needs no connection");
        };
    try (var fence = new Fence(never, Duration.ofSeconds(1), "check")) {
      var _ = key(fence, key);
    }
  }

  private Key key(Fence fence, String name) {
    Key key = fence.key(namespace, name);
    key = waitFor.map(key::waitFor).orElse(key);
    key = maxStall.map(key::maxStall).orElse(key);
    return maxHold.map(key::maxHold).orElse(key);
  }

  @Nullable Object invoke(Fence fence, StaleEntities entities, MethodInvocation call)
      throws Throwable {
    Key key = key(fence, name.apply(call.getArguments()));
    var started = new AtomicBoolean();
    var result = new AtomicReference<@Nullable Object>();
    Work<Throwable> work =
        owner -> {
          started.set(true);
          entities.checkArguments(call.getArguments());
          CallersTransaction.enlist();
          if (isJob()) {
            OwnTransaction.expect(call, owner);
          }
          result.set(call.proceed());
        };
    try {
      if (tick != null) {
        tick.once(key, call.getArguments(), minInterval.orElse(Duration.ZERO), work);
      } else if (minInterval.isPresent()) {
        key.once(minInterval.get(), work);
      } else {
        key.acquire(work);
      }
    } catch (Contended e) {
      // Once the work has started, the error is about another key. In a failover wait, no other
      // replica runs the method either.
      if (!skippable || started.get() || e.isFailoverWait()) {
        throw e;
      }
      Skips.log(key, e);
    }
    return result.get();
  }
}

package fencedb.spring;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.lang.reflect.Method;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Fails the creation of a bean whose {@link Fenced} method is invalid or would run unfenced. */
final class BeanChecks implements BeanPostProcessor {
  private final Environment environment;
  private final Set<Class<?>> passed = ConcurrentHashMap.newKeySet();

  BeanChecks(Environment environment) {
    this.environment = environment;
  }

  @Override
  public Object postProcessBeforeInitialization(Object bean, String name) {
    Class<?> type = ClassUtils.getUserClass(bean);
    if (!passed.contains(type)) {
      Set<Method> fenced =
          MethodIntrospector.selectMethods(
              type, (ReflectionUtils.MethodFilter) FencedMethod::isFenced);
      for (Method method : fenced) {
        var unused = new FencedMethod(method, type, environment);
      }
      if (!fenced.isEmpty()) {
        checkCalls(type);
      }
      passed.add(type);
    }
    return bean;
  }

  private static void checkCalls(Class<?> type) {
    try {
      SelfCalls.check(type);
    } catch (IOException | IllegalArgumentException | LinkageError e) {
      // Spring does not promise to keep its copy of ASM, which may also be too old for the class.
      System.getLogger("fencedb")
          .log(
              Level.WARNING,
              "cannot check that {0} calls no @Fenced method on this, which would run unfenced:"
                  + " {1}",
              type.getName(),
              e);
    }
  }
}

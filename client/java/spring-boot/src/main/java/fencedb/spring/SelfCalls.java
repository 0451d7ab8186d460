package fencedb.spring;

import java.io.IOException;
import java.io.InputStream;
import java.lang.classfile.ClassFile;
import java.lang.classfile.MethodModel;
import java.lang.invoke.MethodType;
import java.lang.reflect.AccessFlag;
import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.support.AopUtils;
import org.springframework.util.ClassUtils;

/** Refuses the calls of {@link Fenced} methods on {@code this}, which bypass Spring's proxy. */
final class SelfCalls {
  private SelfCalls() {}

  static void check(Class<?> bean) throws IOException {
    Set<Class<?>> types = new HashSet<>();
    addWithSupertypes(bean, types);
    // A call may name a supertype's method, whose descriptor differs if it is generic.
    Map<String, Method> fenced = new HashMap<>();
    for (Class<?> type : types) {
      for (Method method : type.getDeclaredMethods()) {
        Method target = AopUtils.getMostSpecificMethod(method, bean);
        if (FencedMethod.isFenced(target)) {
          var signature = MethodType.methodType(method.getReturnType(), method.getParameterTypes());
          fenced.put(method.getName() + signature.descriptorString(), target);
        }
      }
    }
    for (Class<?> type : types) {
      for (Class<?> member : type.getNestMembers()) {
        if (member.equals(type) || member.getName().startsWith(type.getName() + "$")) {
          scan(member, type, fenced);
        }
      }
    }
  }

  private static void addWithSupertypes(@Nullable Class<?> type, Set<Class<?>> types) {
    if (type != null && type.getClassLoader() != null) {
      if (!java.lang.reflect.Proxy.isProxyClass(type)) {
        types.add(type);
      }
      addWithSupertypes(type.getSuperclass(), types);
      for (Class<?> implemented : type.getInterfaces()) {
        addWithSupertypes(implemented, types);
      }
    }
  }

  /** Reads {@code member}, which is {@code type} or a class inside it. */
  private static void scan(Class<?> member, Class<?> type, Map<String, Method> fenced)
      throws IOException {
    String outer = member.equals(type) ? null : type.descriptorString();
    for (MethodModel method : ClassFile.of().parse(bytesOf(member)).methods()) {
      if (method.flags().has(AccessFlag.STATIC) || method.flags().has(AccessFlag.BRIDGE)) {
        continue;
      }
      String name = method.methodName().stringValue();
      Method caller = fenced.get(name + method.methodType().stringValue());
      for (CallsOnThis.Call call : CallsOnThis.in(method, outer)) {
        Method target = fenced.get(call.method());
        // An override that calls super has already passed the proxy.
        if (target != null && !(call.onSuper() && target.equals(caller))) {
          throw FencedMethod.unusable(
              target,
              "%s.%s calls it on this, which Spring cannot intercept; call it from another bean or"
                      .formatted(member.getName(), name)
                  + " on an injected reference, or move the shared code into a plain method");
        }
      }
    }
  }

  private static byte[] bytesOf(Class<?> type) throws IOException {
    try (InputStream file = type.getResourceAsStream(ClassUtils.getClassFileName(type))) {
      if (file == null) {
        throw new IOException("there is no class file of " + type.getName());
      }
      return file.readAllBytes();
    }
  }
}

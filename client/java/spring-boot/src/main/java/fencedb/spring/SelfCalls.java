package fencedb.spring;

import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.support.AopUtils;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.Opcodes;
import org.springframework.asm.SpringAsmInfo;
import org.springframework.asm.Type;
import org.springframework.util.ClassUtils;

/** Finds calls of {@link Fenced} methods on {@code this}, which bypass Spring's proxy. */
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
          fenced.put(method.getName() + Type.getMethodDescriptor(method), target);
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
    var visitor =
        new ClassVisitor(SpringAsmInfo.ASM_VERSION) {
          @Override
          public @Nullable MethodVisitor visitMethod(
              int access, String name, String descriptor, String signature, String[] exceptions) {
            if ((access & (Opcodes.ACC_STATIC | Opcodes.ACC_BRIDGE)) != 0) {
              return null;
            }
            return new OperandStack(member.equals(type) ? null : type) {
              @Override
              void calledOnThis(String method, boolean onSuper) {
                Method target = fenced.get(method);
                // An override that calls super has already passed the proxy.
                if (target != null && !(onSuper && target.equals(fenced.get(name + descriptor)))) {
                  throw FencedMethod.unusable(
                      target,
                      member.getName()
                          + "."
                          + name
                          + " calls it on this, which Spring cannot intercept; move it to another"
                          + " bean, or call it on an injected reference");
                }
              }
            };
          }
        };
    try (InputStream file = member.getResourceAsStream(ClassUtils.getClassFileName(member))) {
      new ClassReader(file).accept(visitor, ClassReader.SKIP_DEBUG);
    }
  }
}

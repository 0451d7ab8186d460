package fencedb.spring;

import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.Method;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.support.AopUtils;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.Handle;
import org.springframework.asm.Label;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.Opcodes;
import org.springframework.asm.SpringAsmInfo;
import org.springframework.asm.Type;
import org.springframework.util.ClassUtils;

/**
 * Refuses the calls of {@link Fenced} methods that are certainly on {@code this}, which bypass
 * Spring's proxy, and warns of those that may be.
 */
final class SelfCalls {
  private enum Receiver {
    BEAN,
    PERHAPS_BEAN,
    OTHER
  }

  /** The method is a name with a descriptor, and the owner is the class that the call names. */
  private record Call(Receiver receiver, String owner, String method, boolean onSuper) {}

  private static final String ADVICE =
      " it on this, which Spring cannot intercept; move it to another bean, or call it on an"
          + " injected reference";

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
    List<String> owners = types.stream().map(Type::getInternalName).toList();
    for (Class<?> type : types) {
      for (Class<?> member : type.getNestMembers()) {
        if (member.equals(type) || member.getName().startsWith(type.getName() + "$")) {
          scan(member, type, fenced, owners);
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
  private static void scan(
      Class<?> member, Class<?> type, Map<String, Method> fenced, List<String> owners)
      throws IOException {
    var visitor =
        new ClassVisitor(SpringAsmInfo.ASM_VERSION) {
          @Override
          public @Nullable MethodVisitor visitMethod(
              int access, String name, String descriptor, String signature, String[] exceptions) {
            if ((access & (Opcodes.ACC_STATIC | Opcodes.ACC_BRIDGE)) != 0) {
              return null;
            }
            return new CallsOnThis(
                member.equals(type) ? null : Type.getDescriptor(type),
                call -> {
                  Method target = fenced.get(call.method);
                  // An override that calls super has already passed the proxy.
                  if (target == null
                      || (call.onSuper && target.equals(fenced.get(name + descriptor)))) {
                    return;
                  }
                  String caller = member.getName() + "." + name;
                  if (call.receiver == Receiver.BEAN) {
                    throw FencedMethod.unusable(target, caller + " calls" + ADVICE);
                  } else if (call.receiver == Receiver.PERHAPS_BEAN
                      && owners.contains(call.owner)) {
                    Log.warn(
                        "{0} may run unfenced, because {1} seems to call"
                            + ADVICE
                            + " with plain variables as arguments",
                        ClassUtils.getQualifiedMethodName(target),
                        caller);
                  }
                });
          }
        };
    try (InputStream file = member.getResourceAsStream(ClassUtils.getClassFileName(member))) {
      new ClassReader(file).accept(visitor, ClassReader.SKIP_DEBUG);
    }
  }

  /**
   * Finds the calls on {@code this} whose arguments are variables, constants, fields or calls. It
   * forgets the operands at any other code, so it never mistakes an injected proxy for the bean.
   */
  private static final class CallsOnThis extends MethodVisitor implements Opcodes {
    private final @Nullable String outer; // In an inner class, this is the bean's descriptor.
    private final Consumer<Call> found;
    private final Deque<Boolean> isBean = new ArrayDeque<>(); // It has the topmost operands.
    private boolean hasLostBean; // It is set while a forgotten operand may be the bean.
    private boolean isInExpression; // It is set after a jump that has left operands on the stack.

    CallsOnThis(@Nullable String outer, Consumer<Call> found) {
      super(SpringAsmInfo.ASM_VERSION);
      this.outer = outer;
      this.found = found;
    }

    /** Replaces a call's operands by its result, and returns what the first was. */
    private Receiver call(String descriptor, int receivers) {
      Boolean first = false;
      for (int i = Type.getArgumentTypes(descriptor).length + receivers; i > 0; i--) {
        first = isBean.poll();
      }
      Receiver unknown = hasLostBean ? Receiver.PERHAPS_BEAN : Receiver.OTHER;
      pushOrForget(!descriptor.endsWith(")V"), false);
      return first == null ? unknown : first ? Receiver.BEAN : Receiver.OTHER;
    }

    private void pushOrForget(boolean pushes, boolean bean) {
      if (pushes) {
        isBean.push(bean);
      } else {
        forget();
      }
    }

    private void forget() {
      hasLostBean |= isBean.contains(true);
      isBean.clear();
    }

    @Override
    public void visitMethodInsn(int code, String owner, String name, String type, boolean itf) {
      Receiver receiver = call(type, code == INVOKESTATIC ? 0 : 1);
      if (code != INVOKESTATIC) {
        found.accept(new Call(receiver, owner, name + type, code == INVOKESPECIAL));
        // A void call ends a statement, which leaves no operands except in a switch expression.
        hasLostBean &= isInExpression || !type.endsWith(")V") || name.equals("<init>");
      }
    }

    @Override
    public void visitInvokeDynamicInsn(String name, String type, Handle factory, Object... rest) {
      Receiver receiver = call(type, 0);
      if (rest.length > 1 && rest[1] instanceof Handle method) {
        found.accept(
            new Call(receiver, method.getOwner(), method.getName() + method.getDesc(), false));
      }
    }

    @Override
    public void visitFieldInsn(int code, String owner, String name, String type) {
      for (int i = code == PUTFIELD ? 2 : code == GETFIELD ? 1 : 0; i > 0; i--) {
        isBean.poll();
      }
      pushOrForget(
          code == GETFIELD || code == GETSTATIC, name.startsWith("this$") && type.equals(outer));
    }

    @Override
    public void visitVarInsn(int code, int variable) {
      pushOrForget(code <= ALOAD, outer == null && code == ALOAD && variable == 0);
    }

    @Override
    public void visitInsn(int code) {
      // A NEW needs no rule, because the DUP that follows it forgets the operands.
      pushOrForget(code >= ACONST_NULL && code <= DCONST_1, false);
    }

    @Override
    public void visitIntInsn(int code, int operand) {
      pushOrForget(code != NEWARRAY, false);
    }

    @Override
    public void visitLdcInsn(Object value) {
      isBean.push(false);
    }

    @Override
    public void visitJumpInsn(int code, Label target) {
      forget();
    }

    @Override
    public void visitMultiANewArrayInsn(String type, int dimensions) {
      forget();
    }

    @Override
    public void visitFrame(int type, int localCount, Object[] locals, int count, Object[] stack) {
      forget();
      isInExpression = count > 0;
      hasLostBean &= isInExpression;
    }
  }
}

package fencedb.spring;

import java.util.Arrays;
import java.util.BitSet;
import org.jspecify.annotations.Nullable;
import org.springframework.asm.Handle;
import org.springframework.asm.Label;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.Opcodes;
import org.springframework.asm.SpringAsmInfo;
import org.springframework.asm.Type;

/**
 * Follows {@code this} on the operand stack of one method. Only the receiver tells a call on {@code
 * this} from one on the bean's injected proxy. Copies in variables and fields are not followed.
 */
abstract class OperandStack extends MethodVisitor implements Opcodes {
  private final @Nullable Class<?> outer;
  private final BitSet holdsThis = new BitSet();
  private int depth; // in slots, of which a long or a double takes two

  /** With {@code outer}, it follows that enclosing instance instead. */
  OperandStack(@Nullable Class<?> outer) {
    super(SpringAsmInfo.ASM_VERSION);
    this.outer = outer;
  }

  /** Receives the name and descriptor of each method that is called or referenced on it. */
  abstract void calledOnThis(String method, boolean onSuper);

  private void change(int popped, int pushed) {
    int base = Math.max(0, depth - popped);
    holdsThis.clear(base, Integer.MAX_VALUE);
    depth = base + pushed;
  }

  private boolean isThis(int slotsDown) {
    return depth >= slotsDown && holdsThis.get(depth - slotsDown);
  }

  /** Every target of a jump has a frame, so switches, returns and throws need no accounting. */
  @Override
  public void visitFrame(int type, int localCount, Object[] locals, int count, Object[] stack) {
    depth =
        Arrays.stream(stack, 0, count)
            .mapToInt(v -> LONG.equals(v) || DOUBLE.equals(v) ? 2 : 1)
            .sum();
    change(0, 0);
  }

  @Override
  public void visitMethodInsn(
      int opcode, String owner, String name, String descriptor, boolean isInterface) {
    int withReceiver = Type.getArgumentsAndReturnSizes(descriptor) >> 2;
    if (opcode != INVOKESTATIC && isThis(withReceiver)) {
      calledOnThis(name + descriptor, opcode == INVOKESPECIAL);
    }
    change(
        withReceiver - (opcode == INVOKESTATIC ? 1 : 0), Type.getReturnType(descriptor).getSize());
  }

  @Override
  public void visitInvokeDynamicInsn(
      String name, String descriptor, Handle factory, Object... constants) {
    int captured = (Type.getArgumentsAndReturnSizes(descriptor) >> 2) - 1;
    if (isThis(captured) && constants.length > 1 && constants[1] instanceof Handle method) {
      calledOnThis(method.getName() + method.getDesc(), false);
    }
    change(captured, Type.getReturnType(descriptor).getSize());
  }

  @Override
  public void visitVarInsn(int opcode, int variable) {
    switch (opcode) {
      case ILOAD, FLOAD, ALOAD -> change(0, 1);
      case LLOAD, DLOAD -> change(0, 2);
      case LSTORE, DSTORE -> change(2, 0);
      default -> change(1, 0);
    }
    if (outer == null && opcode == ALOAD && variable == 0) {
      holdsThis.set(depth - 1);
    }
  }

  @Override
  public void visitFieldInsn(int opcode, String owner, String name, String descriptor) {
    int size = Type.getType(descriptor).getSize();
    switch (opcode) {
      case GETSTATIC -> change(0, size);
      case PUTSTATIC -> change(size, 0);
      case GETFIELD -> change(1, size);
      default -> change(1 + size, 0);
    }
    if (outer != null && opcode == GETFIELD && name.startsWith("this$")) {
      holdsThis.set(depth - 1, descriptor.equals(Type.getDescriptor(outer)));
    }
  }

  @Override
  public void visitInsn(int opcode) {
    if (opcode >= IADD && opcode <= LXOR && (opcode < INEG || opcode > LUSHR)) {
      change(opcode % 2 == 0 ? 1 : 2, 0); // binary operators: the odd ones take longs or doubles
    } else if (opcode >= ACONST_NULL && opcode <= ICONST_5) {
      change(0, 1);
    }
    switch (opcode) {
      case FCONST_0, FCONST_1, FCONST_2, DUP, I2L, I2D, F2L, F2D -> change(0, 1);
      case LCONST_0, LCONST_1, DCONST_0, DCONST_1, DUP2, DUP2_X2 -> change(0, 2);
      case IALOAD, FALOAD, AALOAD, BALOAD, CALOAD, SALOAD, FCMPL, FCMPG -> change(2, 1);
      case ISHL, LSHL, ISHR, LSHR, IUSHR, LUSHR, L2I, L2F, D2I, D2F -> change(2, 1);
      case IASTORE, FASTORE, AASTORE, BASTORE, CASTORE, SASTORE -> change(3, 0);
      case LASTORE, DASTORE -> change(4, 0);
      case LCMP, DCMPL, DCMPG -> change(4, 1);
      case POP, MONITORENTER, MONITOREXIT -> change(1, 0);
      case POP2 -> change(2, 0);
      case SWAP -> change(2, 2);
      case DUP_X1, DUP_X2 -> change(2, 3);
      case DUP2_X1 -> change(3, 5);
      default -> {}
    }
  }

  @Override
  public void visitJumpInsn(int opcode, Label target) {
    if (opcode != GOTO) {
      change(opcode >= IF_ICMPEQ && opcode <= IF_ACMPNE ? 2 : 1, 0);
    }
  }

  @Override
  public void visitLdcInsn(Object value) {
    change(0, value instanceof Long || value instanceof Double ? 2 : 1);
  }

  @Override
  public void visitIntInsn(int opcode, int operand) {
    change(0, opcode == NEWARRAY ? 0 : 1);
  }

  @Override
  public void visitTypeInsn(int opcode, String type) {
    change(0, opcode == NEW ? 1 : 0);
  }

  @Override
  public void visitMultiANewArrayInsn(String descriptor, int dimensions) {
    change(dimensions, 1);
  }
}

package fencedb.spring;

import java.lang.classfile.Attributes;
import java.lang.classfile.CodeElement;
import java.lang.classfile.Instruction;
import java.lang.classfile.Label;
import java.lang.classfile.MethodModel;
import java.lang.classfile.Opcode;
import java.lang.classfile.TypeKind;
import java.lang.classfile.attribute.CodeAttribute;
import java.lang.classfile.instruction.ArrayLoadInstruction;
import java.lang.classfile.instruction.ArrayStoreInstruction;
import java.lang.classfile.instruction.BranchInstruction;
import java.lang.classfile.instruction.ConstantInstruction;
import java.lang.classfile.instruction.ConvertInstruction;
import java.lang.classfile.instruction.ExceptionCatch;
import java.lang.classfile.instruction.FieldInstruction;
import java.lang.classfile.instruction.InvokeDynamicInstruction;
import java.lang.classfile.instruction.InvokeInstruction;
import java.lang.classfile.instruction.LoadInstruction;
import java.lang.classfile.instruction.LookupSwitchInstruction;
import java.lang.classfile.instruction.NewMultiArrayInstruction;
import java.lang.classfile.instruction.OperatorInstruction;
import java.lang.classfile.instruction.StoreInstruction;
import java.lang.classfile.instruction.SwitchCase;
import java.lang.classfile.instruction.TableSwitchInstruction;
import java.lang.constant.DirectMethodHandleDesc;
import java.lang.constant.MethodTypeDesc;
import java.util.BitSet;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.TreeSet;
import org.jspecify.annotations.Nullable;

/**
 * Finds a method's calls on {@code this}, by following its variables and its operand stack. Where
 * branches meet, a slot is the bean only if it is in both, so a proxy is never mistaken for it.
 */
final class CallsOnThis {
  /** The method is a name with a descriptor. */
  record Call(String method, boolean onSuper) {}

  /** The slots that hold the bean. The variables come first, and the stack ends below the top. */
  private record Frame(BitSet beans, int top) {}

  private final CodeAttribute code;
  private final @Nullable String outer;
  private final Map<Integer, Instruction> instructions = new HashMap<>();
  private final Map<Integer, Frame> frames = new HashMap<>();
  private final TreeSet<Integer> open = new TreeSet<>();
  private final Map<Integer, Call> calls = new TreeMap<>();
  private BitSet beans = new BitSet();
  private int top;

  private CallsOnThis(CodeAttribute code, @Nullable String outer) {
    this.code = code;
    this.outer = outer;
  }

  /** For a method of an inner class, {@code outer} is the descriptor of the bean's class. */
  static Collection<Call> in(MethodModel method, @Nullable String outer) {
    return method
        .findAttribute(Attributes.code())
        .map(code -> new CallsOnThis(code, outer).find())
        .orElse(List.of());
  }

  private Collection<Call> find() {
    int offset = 0;
    for (CodeElement element : code) {
      if (element instanceof Instruction instruction) {
        instructions.put(offset, instruction);
        offset += instruction.sizeInBytes();
      }
    }
    top = code.maxLocals();
    beans.set(0, outer == null);
    reach(0);
    while (!open.isEmpty()) {
      int at = open.removeFirst();
      enterHandlers(at);
      restore(at);
      calls.remove(at); // A loop may have shown that its receiver is not always the bean.
      Instruction instruction = Objects.requireNonNull(instructions.get(at));
      execute(instruction, at);
      goOn(instruction, at);
    }
    return calls.values();
  }

  private void restore(int at) {
    Frame frame = Objects.requireNonNull(frames.get(at));
    beans = frame.beans.get(0, frame.top);
    top = frame.top;
  }

  private void enterHandlers(int at) {
    for (ExceptionCatch handler : code.exceptionHandlers()) {
      if (code.labelToBci(handler.tryStart()) <= at && at < code.labelToBci(handler.tryEnd())) {
        restore(at);
        replace(top - code.maxLocals(), 1);
        reach(code.labelToBci(handler.handler()));
      }
    }
  }

  private void reach(int at) {
    var frame = new Frame(beans.get(0, top), top);
    Frame earlier = frames.put(at, frame);
    if (earlier != null) {
      frame.beans.and(earlier.beans);
    }
    if (!frame.equals(earlier)) {
      open.add(at);
    }
  }

  private void goOn(Instruction instruction, int at) {
    switch (instruction) {
      case BranchInstruction branch -> jump(branch.target(), List.of());
      case TableSwitchInstruction table -> jump(table.defaultTarget(), table.cases());
      case LookupSwitchInstruction table -> jump(table.defaultTarget(), table.cases());
      default -> {}
    }
    boolean fallsThrough =
        switch (instruction.opcode().kind()) {
          case BRANCH -> instruction.opcode().name().startsWith("IF");
          case RETURN, THROW_EXCEPTION, TABLE_SWITCH, LOOKUP_SWITCH, DISCONTINUED_RET -> false;
          default -> true;
        };
    if (fallsThrough) {
      reach(at + instruction.sizeInBytes());
    }
  }

  private void jump(Label target, List<SwitchCase> cases) {
    reach(code.labelToBci(target));
    cases.forEach(one -> reach(code.labelToBci(one.target())));
  }

  /** Pops slots and pushes others that are not the bean. Returns whether the lowest one was. */
  private boolean replace(int popped, int pushed) {
    top -= popped;
    boolean wasBean = popped > 0 && beans.get(top);
    beans.clear(top, top + Math.max(popped, pushed));
    top += pushed;
    return wasBean;
  }

  private void execute(Instruction instruction, int at) {
    switch (instruction) {
      case LoadInstruction load -> {
        replace(0, load.typeKind().slotSize());
        beans.set(top - 1, beans.get(load.slot()));
      }
      case StoreInstruction store ->
          beans.set(store.slot(), replace(store.typeKind().slotSize(), 0));
      case FieldInstruction field -> access(field);
      case InvokeInstruction call -> {
        boolean isStatic = call.opcode() == Opcode.INVOKESTATIC;
        if (invoke(call.typeSymbol(), isStatic ? 0 : 1) && !isStatic) {
          String method = call.name().stringValue() + call.type().stringValue();
          calls.put(at, new Call(method, call.opcode() == Opcode.INVOKESPECIAL));
        }
      }
      case InvokeDynamicInstruction lambda -> {
        if (invoke(lambda.typeSymbol(), 0)
            && lambda.bootstrapArgs().size() > 1
            && lambda.bootstrapArgs().get(1) instanceof DirectMethodHandleDesc method) {
          calls.put(at, new Call(method.methodName() + method.lookupDescriptor(), false));
        }
      }
      case ConstantInstruction constant -> replace(0, constant.typeKind().slotSize());
      case ArrayLoadInstruction load -> replace(2, load.typeKind().slotSize());
      case ArrayStoreInstruction store -> replace(2 + store.typeKind().slotSize(), 0);
      case ConvertInstruction cast -> replace(cast.fromType().slotSize(), cast.toType().slotSize());
      case NewMultiArrayInstruction array -> replace(array.dimensions(), 1);
      case OperatorInstruction operator ->
          compute(operator.opcode(), operator.typeKind().slotSize());
      default -> executePlain(instruction.opcode());
    }
  }

  private void access(FieldInstruction field) {
    int size = TypeKind.from(field.typeSymbol()).slotSize();
    switch (field.opcode()) {
      case GETSTATIC -> replace(0, size);
      case PUTSTATIC -> replace(size, 0);
      case PUTFIELD -> replace(1 + size, 0);
      default -> {
        replace(1, size);
        String name = field.name().stringValue();
        beans.set(top - 1, name.startsWith("this$") && field.type().stringValue().equals(outer));
      }
    }
  }

  private boolean invoke(MethodTypeDesc type, int receivers) {
    int slots = type.parameterList().stream().mapToInt(one -> TypeKind.from(one).slotSize()).sum();
    return replace(receivers + slots, TypeKind.from(type.returnType()).slotSize());
  }

  private void compute(Opcode opcode, int size) {
    switch (opcode) {
      case ARRAYLENGTH, INEG, LNEG, FNEG, DNEG -> replace(size, size);
      case LSHL, LSHR, LUSHR -> replace(3, 2);
      case LCMP, DCMPL, DCMPG -> replace(4, 1);
      default -> replace(2 * size, size);
    }
  }

  private void executePlain(Opcode opcode) {
    switch (opcode) {
      case NEW -> replace(0, 1);
      case NEWARRAY, ANEWARRAY, INSTANCEOF -> replace(1, 1);
      case IFEQ, IFNE, IFLT, IFGE, IFGT, IFLE, IFNULL, IFNONNULL -> replace(1, 0);
      case POP, MONITORENTER, MONITOREXIT, TABLESWITCH, LOOKUPSWITCH -> replace(1, 0);
      case IF_ICMPEQ, IF_ICMPNE, IF_ICMPLT, IF_ICMPGE, IF_ICMPGT, IF_ICMPLE -> replace(2, 0);
      case POP2, IF_ACMPEQ, IF_ACMPNE -> replace(2, 0);
      case DUP -> arrange(1, 0, 0);
      case DUP_X1 -> arrange(2, 1, 0, 1);
      case DUP_X2 -> arrange(3, 2, 0, 1, 2);
      case DUP2 -> arrange(2, 0, 1, 0, 1);
      case DUP2_X1 -> arrange(3, 1, 2, 0, 1, 2);
      case DUP2_X2 -> arrange(4, 2, 3, 0, 1, 2, 3);
      case SWAP -> arrange(2, 1, 0);
      default -> {}
    }
  }

  /** Pops slots, and pushes them again in this order, in which the lowest one is 0. */
  private void arrange(int popped, int... order) {
    BitSet old = beans.get(top - popped, top);
    replace(popped, 0);
    for (int slot : order) {
      beans.set(top++, old.get(slot));
    }
  }
}

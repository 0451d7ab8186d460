package fencedb.spring;

import java.lang.reflect.Method;
import java.time.temporal.Temporal;
import java.util.List;
import java.util.UUID;
import org.jspecify.annotations.Nullable;
import org.springframework.context.expression.MethodBasedEvaluationContext;
import org.springframework.core.convert.TypeDescriptor;
import org.springframework.expression.spel.ExpressionState;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.OpPlus;
import org.springframework.expression.spel.ast.Ternary;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.expression.spel.support.StandardTypeConverter;
import org.springframework.util.ClassUtils;
import org.springframework.util.ObjectUtils;

/** A key in SpEL. */
final class KeyExpression {

  private static final List<Class<?>> TYPES =
      List.of(String.class, Number.class, UUID.class, Temporal.class);

  private final Method method;
  private final SpelExpression expression;

  KeyExpression(String text, Method method) {
    this.method = method;
    expression = Expressions.parse(text, method, KeyExpression::refuseBareWord);
  }

  /** SpEL takes a bare word for a member of the root object, and a key has none. */
  private static void refuseBareWord(SpelNode word) {
    throw new IllegalArgumentException(
        "a key with # is SpEL, so quote its text, as in \"'order-' + #id\"");
  }

  String evaluate(Object[] arguments) {
    var parameters =
        new MethodBasedEvaluationContext(null, method, arguments, Expressions.NAMES) {
          @Override
          public Object lookupVariable(String name) {
            Object value = super.lookupVariable(name);
            if (value == null) { // SpEL would make a key such as "user-null"
              throw invalid("uses #" + name + ", which is null");
            }
            return value;
          }
        };
    parameters.setTypeConverter(new CheckedConverter());
    String key = text(expression.getValue(parameters));
    if (key.contains("null")) {
      checkNoPartIsNull(expression.getAST(), new ExpressionState(parameters));
    }
    return key;
  }

  /** SpEL's + writes "null" without asking the converter. */
  private void checkNoPartIsNull(SpelNode node, ExpressionState state) {
    if (node instanceof OpPlus) {
      for (int i = 0; i < node.getChildCount(); i++) {
        checkNoPartIsNull(node.getChild(i), state);
      }
    } else if (node instanceof Ternary) {
      boolean first = Boolean.TRUE.equals(node.getChild(0).getValue(state));
      checkNoPartIsNull(node.getChild(first ? 1 : 2), state);
    } else if (node.getValue(state) == null) {
      throw invalid("uses " + node.toStringAST() + ", which is null");
    }
  }

  /** The text of other objects may differ between replicas, by an address or the time zone. */
  private String text(@Nullable Object value) {
    if (value instanceof Enum<?> constant) {
      return constant.name();
    }
    if (value != null && TYPES.stream().anyMatch(type -> type.isInstance(value))) {
      return value.toString();
    }
    throw invalid(
        "must consist of strings, numbers, UUIDs, enums or dates of java.time, not "
            + ObjectUtils.nullSafeClassName(value));
  }

  /** SpEL's + accepts any object, and asks the converter for its text. */
  private final class CheckedConverter extends StandardTypeConverter {
    @Override
    public boolean canConvert(@Nullable TypeDescriptor from, TypeDescriptor to) {
      return to.getType() == String.class || super.canConvert(from, to);
    }

    @Override
    public @Nullable Object convertValue(
        @Nullable Object value, @Nullable TypeDescriptor from, TypeDescriptor to) {
      return to.getType() == String.class ? text(value) : super.convertValue(value, from, to);
    }
  }

  private IllegalArgumentException invalid(String reason) {
    return new IllegalArgumentException(
        "the key of " + ClassUtils.getQualifiedMethodName(method) + " " + reason);
  }
}

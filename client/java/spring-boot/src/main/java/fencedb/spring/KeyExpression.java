package fencedb.spring;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.UUID;
import org.springframework.context.expression.MethodBasedEvaluationContext;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.ParameterNameDiscoverer;
import org.springframework.expression.EvaluationContext;
import org.springframework.expression.spel.ExpressionState;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.CompoundExpression;
import org.springframework.expression.spel.ast.InlineMap;
import org.springframework.expression.spel.ast.MethodReference;
import org.springframework.expression.spel.ast.OpPlus;
import org.springframework.expression.spel.ast.PropertyOrFieldReference;
import org.springframework.expression.spel.ast.VariableReference;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.expression.spel.standard.SpelExpressionParser;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ObjectUtils;

/** A key in SpEL. */
final class KeyExpression {
  private static final ParameterNameDiscoverer NAMES = new DefaultParameterNameDiscoverer();

  private final Method method;
  private final SpelExpression expression;

  KeyExpression(String text, Method method) {
    this.method = method;
    expression = new SpelExpressionParser().parseRaw(text);
    checkQuoted(expression.getAST());
    Object[] arguments = new Object[method.getParameterCount()];
    Arrays.fill(arguments, "");
    checkVariables(
        expression.getAST(), new MethodBasedEvaluationContext(null, method, arguments, NAMES));
  }

  /** SpEL takes a bare word for a member of the root object, and a key has none. */
  private static void checkQuoted(SpelNode node) {
    Assert.isTrue(
        !(node instanceof PropertyOrFieldReference || node instanceof MethodReference),
        "a key with # is SpEL, so quote its text, as in \"'order-' + #id\"");
    // The later parts of a.b.c are members of the earlier ones, and a map's keys may be bare.
    int operands = node instanceof CompoundExpression ? 1 : node.getChildCount();
    for (int i = 0; i < operands && !(node instanceof InlineMap); i++) {
      checkQuoted(node.getChild(i));
    }
  }

  private static void checkVariables(SpelNode node, EvaluationContext parameters) {
    if (node instanceof VariableReference) {
      String name = node.toStringAST().substring(1);
      Assert.isTrue(
          name.equals("this") || parameters.lookupVariable(name) != null,
          "it has no parameter #" + name + "; check the name, and compile with -parameters");
    }
    for (int i = 0; i < node.getChildCount(); i++) {
      checkVariables(node.getChild(i), parameters);
    }
  }

  String evaluate(Object[] arguments) {
    var parameters =
        new MethodBasedEvaluationContext(null, method, arguments, NAMES) {
          @Override
          public Object lookupVariable(String name) {
            Object value = super.lookupVariable(name);
            if (value == null) { // SpEL would make a key such as "user-null"
              throw invalid("uses #" + name + ", which is null");
            }
            return value;
          }
        };
    checkJoined(expression.getAST(), new ExpressionState(parameters));
    Object key = expression.getValue(parameters);
    // The text of any other object may differ between replicas.
    if (key instanceof String || key instanceof Number || key instanceof UUID) {
      return key.toString();
    }
    throw invalid(
        "must be a string, a number or a UUID, not " + ObjectUtils.nullSafeClassName(key));
  }

  /** SpEL's + accepts any object, and Object.toString would give each replica a key of its own. */
  private void checkJoined(SpelNode node, ExpressionState state) {
    for (int i = 0; node instanceof OpPlus && i < node.getChildCount(); i++) {
      SpelNode part = node.getChild(i);
      checkJoined(part, state);
      Object value = part.getValue(state);
      if (value == null) {
        throw invalid("uses " + part.toStringAST() + ", which is null");
      }
      if (value.toString().equals(ObjectUtils.identityToString(value))) {
        throw invalid("uses " + part.toStringAST() + ", which has no toString; use its ID");
      }
    }
  }

  private IllegalArgumentException invalid(String reason) {
    return new IllegalArgumentException(
        "the key of " + ClassUtils.getQualifiedMethodName(method) + " " + reason);
  }
}

package fencedb.spring;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.UUID;
import org.springframework.context.expression.MethodBasedEvaluationContext;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.ParameterNameDiscoverer;
import org.springframework.expression.EvaluationContext;
import org.springframework.expression.spel.SpelNode;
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
    Object[] arguments = new Object[method.getParameterCount()];
    Arrays.fill(arguments, "");
    checkVariables(
        expression.getAST(), new MethodBasedEvaluationContext(null, method, arguments, NAMES));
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
    Object key = expression.getValue(parameters);
    // The text of any other object may differ between replicas.
    if (key instanceof String || key instanceof Number || key instanceof UUID) {
      return key.toString();
    }
    throw invalid(
        "must be a string, a number or a UUID, not " + ObjectUtils.nullSafeClassName(key));
  }

  private IllegalArgumentException invalid(String reason) {
    return new IllegalArgumentException(
        "the key of " + ClassUtils.getQualifiedMethodName(method) + " " + reason);
  }
}

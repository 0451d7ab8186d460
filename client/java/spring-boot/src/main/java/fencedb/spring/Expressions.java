package fencedb.spring;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.function.Consumer;
import org.springframework.context.expression.MethodBasedEvaluationContext;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.ParameterNameDiscoverer;
import org.springframework.expression.EvaluationContext;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.CompoundExpression;
import org.springframework.expression.spel.ast.InlineMap;
import org.springframework.expression.spel.ast.MethodReference;
import org.springframework.expression.spel.ast.PropertyOrFieldReference;
import org.springframework.expression.spel.ast.VariableReference;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.expression.spel.standard.SpelExpressionParser;
import org.springframework.util.Assert;

/** Parses the SpEL of a key or a tick, and checks its names at start-up. */
final class Expressions {
  static final ParameterNameDiscoverer NAMES = new DefaultParameterNameDiscoverer();

  private Expressions() {}

  /** Each variable must be a parameter. Each word that names a member of the root is passed on. */
  static SpelExpression parse(String text, Method method, Consumer<SpelNode> checkBareWord) {
    SpelExpression expression = new SpelExpressionParser().parseRaw(text);
    findBareWords(expression.getAST(), checkBareWord);
    Object[] arguments = new Object[method.getParameterCount()];
    Arrays.fill(arguments, "");
    checkVariables(
        expression.getAST(), new MethodBasedEvaluationContext(null, method, arguments, NAMES));
    return expression;
  }

  private static void findBareWords(SpelNode node, Consumer<SpelNode> found) {
    if (node instanceof PropertyOrFieldReference || node instanceof MethodReference) {
      found.accept(node);
    }
    // The later parts of a.b.c are members of the earlier ones, and a map's keys may be bare.
    int operands = node instanceof CompoundExpression ? 1 : node.getChildCount();
    for (int i = 0; i < operands && !(node instanceof InlineMap); i++) {
      findBareWords(node.getChild(i), found);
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
}

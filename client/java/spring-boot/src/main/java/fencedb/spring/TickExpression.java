package fencedb.spring;

import fencedb.Key;
import fencedb.Work;
import java.lang.reflect.Method;
import java.time.DateTimeException;
import java.time.Duration;
import java.time.LocalDate;
import java.time.ZoneId;
import org.jspecify.annotations.Nullable;
import org.springframework.context.expression.MethodBasedEvaluationContext;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.MethodReference;
import org.springframework.expression.spel.ast.StringLiteral;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ObjectUtils;

/** A tick in SpEL, which gives a date or an integer. */
final class TickExpression {
  /** The root object of a tick, whose methods are its functions. */
  static final class Functions {
    public LocalDate today(String zone) {
      try {
        return LocalDate.now(ZoneId.of(zone));
      } catch (DateTimeException e) {
        throw new IllegalArgumentException(
            "today needs a time zone, as in today('UTC'): " + e.getMessage(), e);
      }
    }
  }

  private static final Functions FUNCTIONS = new Functions();

  private final Method method;
  private final SpelExpression expression;

  /** Checks all that does not depend on the arguments of a call. */
  TickExpression(String text, Method method) {
    this.method = method;
    Assert.isTrue(
        !text.strip().matches("\\d{4}-\\d+-\\d+"),
        "its tick is SpEL, which would subtract these numbers; use T(java.time.LocalDate).parse");
    expression = Expressions.parse(text, method, TickExpression::checkBareWord);
    if (!text.contains("#")) {
      var _ = evaluate(new Object[method.getParameterCount()]);
    }
  }

  private static void checkBareWord(SpelNode word) {
    Assert.isTrue(
        word instanceof MethodReference call
            && call.getName().equals("today")
            && call.getChildCount() == 1,
        "its tick is SpEL, such as \"today('Europe/Berlin')\" or \"#day\", and cannot use "
            + word.toStringAST());
    if (word.getChild(0) instanceof StringLiteral zone) {
      var _ = FUNCTIONS.today(String.valueOf(zone.getLiteralValue().getValue()));
    }
  }

  /** Runs the job, unless the tick that these arguments give is done. The interval may be zero. */
  void once(Key key, @Nullable Object[] arguments, Duration minInterval, Work<Throwable> work)
      throws Throwable {
    Object tick = evaluate(arguments);
    if (tick instanceof LocalDate date) {
      key.once(date, minInterval, work);
    } else {
      key.once(((Number) tick).longValue(), minInterval, work);
    }
  }

  private Object evaluate(@Nullable Object[] arguments) {
    Object tick =
        expression.getValue(
            new MethodBasedEvaluationContext(FUNCTIONS, method, arguments, Expressions.NAMES));
    if (tick instanceof LocalDate || tick instanceof Long || tick instanceof Integer) {
      return tick;
    }
    throw new IllegalArgumentException(
        "the tick of "
            + ClassUtils.getQualifiedMethodName(method)
            + " must be a LocalDate, a long or an int, not "
            + ObjectUtils.nullSafeClassName(tick));
  }
}

package fencedb.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Runs a bean's method as the owner of a key. Once the key is lost, the database refuses the
 * method's writes, and the call throws {@link fencedb.FenceException.Refused}. The key is taken
 * before the method's own {@code @Transactional} begins. Its {@code @Async} calls are fenced too,
 * except listeners for the end of a transaction. Other threads are fenced only through {@link
 * fencedb.Fence#carry}.
 *
 * <p>A method with a {@link #tick} or a {@link #minInterval} is a job, which is done when the
 * method returns, whatever errors it has caught. A job with its own {@code @Transactional} is done
 * when that commits, unless the method has thrown.
 *
 * <p>If the key is busy, a job or {@code @Scheduled} method is skipped, so it must be void. Any
 * other method throws {@link fencedb.FenceException.Contended}, and so do all during the wait after
 * a failover.
 *
 * <p>A caller's open transaction is fenced too, and keeps the key until it ends. If it is not on
 * Fence's DataSource, the call throws {@link IllegalStateException}.
 *
 * <p>Pass an entity's ID, and load the entity in the method. Entities that the caller's session has
 * loaded get what has changed in their rows. Where that is unsafe, or a detached argument differs
 * from its row, the call throws {@link StaleObject} before the method runs.
 *
 * <p>Creating the bean fails if the method is private, static, final or an initializer, or if it
 * returns a stream, a publisher, or a future without {@code @Async}. It also fails for a call of
 * the method on {@code this}, which would bypass Spring's proxy.
 *
 * <p>Every attribute may contain {@code ${placeholders}}. A duration has units, as in {@code 500ms}
 * or {@code 1h30m}, or is in ISO 8601, as in {@code PT5S}.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface Fenced {
  /**
   * The key. If it contains {@code #}, it is a SpEL expression over the method's parameters, such
   * as {@code #id} or {@code 'user-' + #p0}. The call throws {@link IllegalArgumentException} if a
   * variable is null, or if the result or a part joined by {@code +} is not a string, a number, a
   * UUID, an enum or a date of {@code java.time}.
   *
   * @return a text or an expression
   */
  String key();

  /**
   * The key's namespace.
   *
   * @return a name, or empty for the property {@code fence.namespace}
   */
  String namespace() default "";

  /**
   * How long a call waits for a busy key.
   *
   * @return a duration, or empty for no wait
   */
  String waitFor() default "";

  /**
   * Makes the method a job, which is skipped if this tick or a later one is done. It is a SpEL
   * expression over the method's parameters that gives a {@code LocalDate}, a long or an int. For a
   * daily job, write {@code today('Europe/Berlin')}, which is the date in that time zone.
   *
   * <p>An expression without a parameter is also evaluated when the bean is created. A call throws
   * {@link IllegalArgumentException} if the result has another type. A job that also has a {@link
   * #minInterval} is skipped if either says so.
   *
   * @return an expression, or empty for no tick
   */
  String tick() default "";

  /**
   * Makes the method a job, which is skipped if a successful run began within this interval on any
   * replica. A run that fails does not count.
   *
   * @return a duration, or empty for no interval
   */
  String minInterval() default "";

  /**
   * How long the key is renewed without progress, as for {@link fencedb.Key#maxStall}.
   *
   * @return a duration, or empty for no limit
   */
  String maxStall() default "";

  /**
   * How long the key is renewed at most, as for {@link fencedb.Key#maxHold}.
   *
   * @return a duration, or empty for no limit
   */
  String maxHold() default "";
}

package fencedb.spring;

import fencedb.Fence;
import fencedb.Owner;
import java.sql.SQLException;
import java.util.List;
import org.aopalliance.aop.Advice;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.Pointcut;
import org.springframework.aop.PointcutAdvisor;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.jdbc.UncategorizedSQLException;
import org.springframework.jdbc.datasource.ConnectionHolder;

/**
 * Makes a job with its own {@code @Transactional} done exactly when that commits. This interceptor
 * runs inside the transaction, because Spring also commits after a checked exception, and a job
 * that throws must stay due.
 */
final class OwnTransaction implements PointcutAdvisor, MethodInterceptor {
  /** A job's call, and the connections that were bound before it could begin a transaction. */
  private record Run(Owner owner, List<ConnectionHolder> ofCaller) {}

  private static final String NAME = OwnTransaction.class.getName();

  /**
   * Call this after all other beans are registered. The advisor of {@code @Transactional} has the
   * lowest precedence too, and of two such advisors the later one runs inside the earlier.
   */
  static void register(BeanDefinitionRegistry beans) {
    var advisor = new RootBeanDefinition(OwnTransaction.class);
    advisor.setRole(BeanDefinition.ROLE_INFRASTRUCTURE);
    if (!beans.containsBeanDefinition(NAME)) { // A context that was processed ahead of time has it.
      beans.registerBeanDefinition(NAME, advisor);
    }
  }

  @Override
  public Pointcut getPointcut() {
    return FencedAdvisor.POINTCUT;
  }

  @Override
  public Advice getAdvice() {
    return this;
  }

  /** Announces a job's call, outside its transaction. */
  static void expect(MethodInvocation call, Owner owner) {
    ((ProxyMethodInvocation) call)
        .setUserAttribute(NAME, new Run(owner, CallersTransaction.connections()));
  }

  @Override
  public @Nullable Object invoke(MethodInvocation call) throws Throwable {
    if (!(((ProxyMethodInvocation) call).getUserAttribute(NAME) instanceof Run run)) {
      return call.proceed();
    }
    List<ConnectionHolder> own =
        CallersTransaction.connections().stream()
            .filter(one -> !run.ofCaller.contains(one))
            .toList();
    Object result = call.proceed();
    // This comes last, because it makes a lazy proxy connect, and the method may set its route.
    try {
      for (ConnectionHolder holder : own) {
        if (!holder.getConnection().getAutoCommit()) {
          Fence.finishAtCommit(run.owner, holder.getConnection());
        }
      }
    } catch (SQLException e) {
      throw new UncategorizedSQLException("finishing the job", null, e);
    }
    return result;
  }
}

package fencedb.spring;

import fencedb.Fence;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.BeanWrapper;
import org.springframework.beans.PropertyAccessorFactory;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Warns once for each method whose transaction commits inside a block, but not through the hook. It
 * is no error, because an owner may have a reason to write to a second database.
 */
final class OtherTransactions implements TransactionExecutionListener {
  private final DataSourceHook hook;
  private final @Nullable Object source;
  private final Set<String> warned = ConcurrentHashMap.newKeySet();

  private OtherTransactions(DataSourceHook hook, @Nullable Object source) {
    this.hook = hook;
    this.source = source;
  }

  static void watch(ConfigurableTransactionManager manager, DataSourceHook hook) {
    // The managers for JDBC, JPA and Hibernate share this property, but no interface for it.
    BeanWrapper settings = PropertyAccessorFactory.forBeanPropertyAccess(manager);
    if (settings.isReadableProperty("dataSource")) {
      var listeners = new ArrayList<>(manager.getTransactionExecutionListeners());
      listeners.add(new OtherTransactions(hook, settings.getPropertyValue("dataSource")));
      manager.setTransactionExecutionListeners(listeners);
    }
  }

  /** An earlier check would make a lazy proxy connect before the application has set its route. */
  @Override
  public void beforeCommit(TransactionExecution transaction) {
    String name = transaction.getTransactionName();
    if (Fence.current().isPresent() && !transaction.isReadOnly() && escapes() && warned.add(name)) {
      Log.warn(
          "{0} is not fenced for the {1}, because it is on {2} and Fence follows {3}; check"
              + " fence.data-source, or run it in Fence.unfenced",
          name.isEmpty() ? "a transaction" : "the transaction of " + name,
          Fence.current().orElseThrow(),
          hook.nameOf(source).orElse("a pool that is no bean"),
          hook.name());
    }
  }

  private boolean escapes() {
    if (source == null) {
      return true; // JPA's provider has a pool of its own.
    }
    try {
      // Only the connection shows which pool a routing DataSource has chosen.
      return TransactionSynchronizationManager.getResource(source)
              instanceof ConnectionHolder holder
          && !Fence.isFollowing(holder.getConnection());
    } catch (SQLException | RuntimeException e) {
      return false; // Without a connection nothing is stored, and the commit reports its own error.
    }
  }
}

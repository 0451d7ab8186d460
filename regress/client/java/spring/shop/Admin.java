package shop;

import java.util.List;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;

/** A superuser's connection, which no hook sees. */
final class Admin {
  static final JdbcTemplate SQL =
      new JdbcTemplate(new SingleConnectionDataSource(System.getProperty("admin"), true));

  private Admin() {}

  static List<String> ask(String query, Object... arguments) {
    return SQL.queryForList(query, String.class, arguments);
  }

  static List<String> stored() {
    return ask("SELECT name FROM invoice ORDER BY 1");
  }

  static List<String> held() {
    return ask("SELECT namespace || '/' || key FROM fence.fence_leases ORDER BY 1");
  }

  /** Deposes every owner. None knows it before its next statement, because leases are long. */
  static void depose() {
    ask("SELECT fence.fence_depose(namespace, key) FROM fence.fence_leases");
  }

  static void occupy(String namespace, String key) {
    ask("SELECT fence.fence_acquire(?, ?, 600000)", namespace, key);
  }

  static void duringFailoverWait(Runnable action) {
    ask("SELECT fence.fence_declare_restore()");
    try {
      action.run();
    } finally {
      ask("SELECT fence.fence_lineage_accept()");
    }
  }
}

package shop;

import fencedb.spring.Fenced;
import java.lang.management.ManagementFactory;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.IntConsumer;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import net.ttddyy.dsproxy.support.ProxyDataSourceBuilder;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.jdbc.DataSourceBuilder;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * Prints the heap's bytes and the loaded classes after 1,000 and 10,000 requests, with
 * datasource-proxy both beneath and above the hook.
 */
@EnableAutoConfiguration
@Import({V1__Install.class, Memory.Orders.class})
class Memory {
  private static final AtomicLong QUERIES = new AtomicLong();

  private static DataSource traced(DataSource source) {
    return ProxyDataSourceBuilder.create(source)
        .afterQuery((execution, queries) -> QUERIES.incrementAndGet())
        .proxyResultSet()
        .build();
  }

  @Bean
  DataSource source() {
    return traced(
        DataSourceBuilder.create()
            .url(System.getProperty("spring.datasource.url"))
            .username(System.getProperty("spring.datasource.username"))
            .password(System.getProperty("spring.datasource.password"))
            .build());
  }

  static class Orders {
    private final JdbcTemplate jdbc;
    private final TransactionTemplate transactions;

    Orders(DataSource hooked) {
      DataSource source = traced(hooked);
      jdbc = new JdbcTemplate(source);
      transactions = new TransactionTemplate(new DataSourceTransactionManager(source));
    }

    /** Each request has a key and an SQL text of its own, so that an unbounded cache would grow. */
    void serve(int id) {
      jdbc.queryForObject("SELECT ?::int + " + id, Integer.class, id);
      transactions.executeWithoutResult(
          status -> jdbc.update("INSERT INTO charge (customer) VALUES (?)", id));
    }

    @Fenced(namespace = "orders", key = "#id")
    void serveAsOwner(int id) {
      serve(id);
    }
  }

  private static void measure(String name, IntConsumer request) {
    int served = 0;
    for (int total : new int[] {1_000, 10_000}) {
      IntStream.range(served, total).forEach(request);
      served = total;
      System.out.println(
          "measured %s %s %s %s %s"
              .formatted(
                  name,
                  total,
                  IntStream.range(0, 3).mapToLong(i -> liveBytes()).min().orElseThrow(),
                  ManagementFactory.getClassLoadingMXBean().getLoadedClassCount(),
                  QUERIES.getAndSet(0)));
    }
  }

  private static long liveBytes() {
    System.gc();
    return ManagementFactory.getMemoryPoolMXBeans().stream()
        .filter(pool -> pool.getCollectionUsage() != null)
        .mapToLong(pool -> pool.getCollectionUsage().getUsed())
        .sum();
  }

  public static void main(String[] arguments) {
    try (var context = SpringApplication.run(Memory.class)) {
      var orders = context.getBean(Orders.class);
      measure("unowned", orders::serve);
      measure("owned", orders::serveAsOwner);
    }
  }
}

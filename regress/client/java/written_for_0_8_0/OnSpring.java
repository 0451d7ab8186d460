package written_for_0_8_0;

import static written_for_0_8_0.Checks.URL;
import static written_for_0_8_0.Checks.same;
import static written_for_0_8_0.Checks.warningsWith;

import com.zaxxer.hikari.HikariDataSource;
import fencedb.Fence;
import fencedb.spring.FenceAutoConfiguration;
import fencedb.spring.Fenced;
import java.util.List;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/**
 * fence-spring-boot 0.8.0 added no name, so this relies on what it newly promised: a call that may
 * be on {@code this} gets a warning, and does not fail the start. It passes on that release. Never
 * adapt it to a later one.
 */
@Import(OnSpring.Payments.class)
@ImportAutoConfiguration(FenceAutoConfiguration.class)
class OnSpring {
  static class Payments {
    @Fenced(key = "payments")
    boolean pay(long id) {
      return Fence.current().isPresent();
    }

    boolean payFirst(long[] ids) {
      return pay(ids[0]);
    }
  }

  @Bean
  HikariDataSource pool() {
    var pool = new HikariDataSource();
    pool.setJdbcUrl(URL);
    return pool;
  }

  public static void main(String[] arguments) {
    List<String> warnings = warningsWith("payFirst");
    try (var context =
        new SpringApplicationBuilder(OnSpring.class)
            .web(WebApplicationType.NONE)
            .properties("fence.namespace=0.8.0")
            .run()) {
      same(1, warnings.size());
      same(true, context.getBean(Payments.class).pay(1));
    }
    System.out.println("done");
  }
}

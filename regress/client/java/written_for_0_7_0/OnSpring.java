package written_for_0_7_0;

import static written_for_0_7_0.Checks.DAY;
import static written_for_0_7_0.Checks.MIDNIGHT;
import static written_for_0_7_0.Checks.URL;
import static written_for_0_7_0.Checks.same;

import com.zaxxer.hikari.HikariDataSource;
import fencedb.Fence;
import fencedb.Key;
import fencedb.Owner;
import fencedb.spring.FenceAutoConfiguration;
import fencedb.spring.Fenced;
import java.time.LocalDate;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.List;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/**
 * Uses the one attribute that fence-spring-boot 0.7.0 added, and passes on that release. Never
 * adapt it to a later one.
 */
@Import(OnSpring.Jobs.class)
@ImportAutoConfiguration(FenceAutoConfiguration.class)
class OnSpring {
  static class Jobs {
    @Fenced(key = "given", tick = "#tick")
    void run(Object tick, List<Object> runs) {
      runs.add(tick);
    }

    @Fenced(key = "spaced", tick = "#p0", minInterval = "1h")
    void runSpaced(int tick, List<Object> runs) {
      runs.add(tick);
    }

    @Fenced(key = "daily", tick = "today('${jobs.zone}')")
    void runDaily() {}
  }

  @Bean
  HikariDataSource pool() {
    var pool = new HikariDataSource();
    pool.setJdbcUrl(URL);
    pool.setMaximumPoolSize(1);
    return pool;
  }

  public static void main(String[] arguments) {
    var zone = ZoneId.of("Europe/Berlin");
    try (var context =
        new SpringApplicationBuilder(OnSpring.class)
            .web(WebApplicationType.NONE)
            .properties("fence.lease=1h", "fence.namespace=0.7.0", "jobs.zone=" + zone)
            .run()) {
      Jobs jobs = context.getBean(Jobs.class);
      var runs = new ArrayList<Object>();
      List.of(DAY, DAY, MIDNIGHT, MIDNIGHT + 1).forEach(tick -> jobs.run(tick, runs));
      List.of(1, 2).forEach(tick -> jobs.runSpaced(tick, runs));
      same(List.of(DAY, MIDNIGHT + 1, 1), runs);

      // The date may change during the call.
      LocalDate before = LocalDate.now(zone);
      jobs.runDaily();
      Key daily = context.getBean(Fence.class).key("0.7.0", "daily");
      same(false, daily.once(before, Owner::progress));
      same(true, daily.once(LocalDate.now(zone).plusDays(1), Owner::progress));
    }
    System.out.println("done");
  }
}

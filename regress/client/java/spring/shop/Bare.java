package shop;

import fencedb.Fence;
import fencedb.FenceException.Refused;
import fencedb.Owner;
import fencedb.spring.Fenced;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

/** The smallest application. Its first run is due as soon as Flyway has installed Fence. */
@EnableAutoConfiguration
@EnableScheduling
@Import(V1__Install.class)
class Bare {
  private static final CompletableFuture<String> CODE = new CompletableFuture<>();
  private final JdbcTemplate jdbc;

  Bare(JdbcTemplate jdbc) {
    this.jdbc = jdbc;
  }

  @Scheduled(initialDelay = 0)
  @Fenced(key = "billing")
  void bill() {
    jdbc.update("INSERT INTO invoice VALUES ('before')");
    Admin.depose();
    try {
      jdbc.update("INSERT INTO invoice VALUES ('after')");
    } finally {
      CODE.complete(Fence.current().flatMap(Owner::loss).map(Refused::code).orElse("nothing"));
    }
  }

  public static void main(String[] arguments) throws Exception {
    var context = SpringApplication.run(Bare.class);
    try (context) {
      System.out.println(
          "refused with " + CODE.get(1, TimeUnit.MINUTES) + ", and stored " + Admin.stored());
    }
  }
}

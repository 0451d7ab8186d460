package shop;

import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Service;

@Service
class Outbox {
  private final JdbcTemplate jdbc;

  Outbox(JdbcTemplate jdbc) {
    this.jdbc = jdbc;
  }

  public void send() {
    jdbc.update("INSERT INTO relay VALUES (?)", Shop.REPLICA);
  }

  @Scheduled(cron = "${reminders:-}")
  @SchedulerLock(name = "remind")
  public void remind() {
    jdbc.update("INSERT INTO reminder VALUES (?)", Shop.REPLICA);
  }
}

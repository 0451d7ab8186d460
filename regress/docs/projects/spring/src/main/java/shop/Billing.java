package shop;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.locks.LockSupport;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

@Service
class Billing {
  private final Invoices invoices;
  private int run;

  Billing(Invoices invoices) {
    this.invoices = invoices;
  }

  @Scheduled(cron = "0 0 * * * *")
  @Transactional
  public void bill() {
    invoices.saveAll(due());
    invoices.flush();
    pause("after-flush");
  }

  private List<Invoice> due() {
    var invoice = new Invoice();
    invoice.run = ++run;
    System.out.println("shop: run " + run + " has begun");
    pause("before-saveAll");
    return List.of(invoice);
  }

  /** Waits for as long as the test keeps a file for this replica and point. */
  private void pause(String point) {
    Path file = Path.of(point + "." + Shop.REPLICA);
    if (Files.exists(file)) {
      System.out.println("shop: run " + run + " has paused");
    }
    while (Files.exists(file)) {
      LockSupport.parkNanos(20_000_000);
    }
  }
}

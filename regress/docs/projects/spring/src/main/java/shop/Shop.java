package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.scheduling.annotation.EnableScheduling;

/** An application without Fence, to which docs/guide/spring.md adds it. */
@SpringBootApplication
@EnableScheduling
public class Shop {
  static final long REPLICA = ProcessHandle.current().pid();

  public static void main(String[] args) {
    SpringApplication.run(Shop.class, args);
  }

  @EventListener(ContextClosedEvent.class)
  void closing() {
    System.out.println("shop: closing");
  }
}

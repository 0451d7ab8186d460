package shop;

import fencedb.Fence;
import fencedb.spring.FenceLockProvider;
import fencedb.spring.Fenced;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.apache.ibatis.annotations.Insert;
import org.apache.ibatis.annotations.Mapper;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.core.task.TaskDecorator;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.data.jpa.repository.config.EnableJpaRepositories;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;

/** The application. Its methods run the code that a case gives them. */
@Configuration(proxyBeanMethods = false)
@EnableAutoConfiguration
@EnableJpaRepositories(considerNestedRepositories = true)
@EnableTransactionManagement(order = 0)
@EnableAsync
@EnableScheduling
@EnableSchedulerLock(defaultLockAtMostFor = "10m")
@Import({
  V1__Install.class,
  Shop.Billing.class,
  Shop.Mailer.class,
  BasketCases.Baskets.class,
  JobCases.Jobs.class,
  WalletCases.Wallets.class
})
class Shop {
  @Entity(name = "invoice")
  static class Invoice {
    @Id String name;

    Invoice() {}

    Invoice(String name) {
      this.name = name;
    }
  }

  interface Invoices extends JpaRepository<Invoice, String> {}

  @Mapper
  interface InvoiceMapper {
    @Insert("INSERT INTO invoice VALUES (#{name})")
    void insert(String name);
  }

  static class Billing {
    @Fenced(key = "#key")
    <T> T call(Object key, Callable<T> body) throws Exception {
      return body.call();
    }

    @Fenced(key = "k")
    void run(Runnable body) {
      body.run();
    }

    @Fenced(key = "k")
    @Transactional
    void transact(Runnable body) {
      body.run();
    }

    @Fenced(key = "k")
    @Transactional(readOnly = true)
    void read(Runnable body) {
      body.run();
    }

    @Fenced(key = "k")
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    void transactApart(Runnable body) {
      body.run();
    }

    @Fenced(namespace = "${shop.namespace:orders}", key = "'order-' + #p0", waitFor = "PT1M")
    List<String> settle(Long id) {
      return Admin.held();
    }

    @Fenced(key = "#ids.length > 0 ? 'order-' + #ids[0] + '-first' : 'none'")
    List<String> first(Object[] ids) {
      return Admin.held();
    }

    @Fenced(key = "#key", minInterval = "${shop.interval}")
    void job(String key, Runnable body) {
      body.run();
    }

    @Fenced(key = "k")
    @Scheduled(cron = "-")
    @Scheduled(cron = "-", zone = "UTC")
    void scheduled() {
      Admin.SQL.update("INSERT INTO invoice VALUES ('scheduled')");
    }

    @Fenced(key = "stalling", maxStall = "1ms")
    void stalling(Runnable body) {
      body.run();
    }

    @Fenced(key = "limited", maxHold = "500ms")
    void limited(Runnable body) {
      body.run();
    }

    @SchedulerLock(name = "k")
    void locked(Runnable body) {
      body.run();
    }

    @SchedulerLock(name = "rare", lockAtLeastFor = "10m")
    void lockedRarely(Runnable body) {
      body.run();
    }
  }

  record Billed(CompletableFuture<Boolean> ownedBefore, CompletableFuture<Boolean> ownedAfter) {}

  /** Composed like Spring Modulith's. */
  @Async
  @TransactionalEventListener
  @Retention(RetentionPolicy.RUNTIME)
  @interface ModuleListener {}

  static class Mailer {
    @Async
    @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
    void before(Billed event) {
      event.ownedBefore().complete(Fence.current().isPresent());
    }

    @ModuleListener
    void after(Billed event) {
      event.ownedAfter().complete(Fence.current().isPresent());
    }

    @Async
    @Transactional
    CompletableFuture<String> send(Runnable body) {
      body.run();
      return CompletableFuture.completedFuture("sent");
    }

    @Async
    CompletableFuture<String> post(Runnable body) {
      return send(body);
    }

    @Async("single")
    CompletableFuture<Boolean> hasOwner() {
      return CompletableFuture.completedFuture(Fence.current().isPresent());
    }

    @Async
    @Fenced(key = "k")
    CompletableFuture<String> sendAsOwner(Runnable body) {
      return send(body);
    }
  }

  static final AtomicInteger DECORATED = new AtomicInteger();

  @Bean
  TaskDecorator decorator() {
    return task -> {
      DECORATED.incrementAndGet();
      return task;
    };
  }

  @Bean(defaultCandidate = false)
  ThreadPoolTaskExecutor single() {
    return new ThreadPoolTaskExecutor();
  }

  @Bean
  LockProvider locks(Fence fence) {
    return new FenceLockProvider(fence);
  }
}

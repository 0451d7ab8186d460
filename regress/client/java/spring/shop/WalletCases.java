package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.fail;

import fencedb.Fence;
import fencedb.spring.Fenced;
import fencedb.spring.StaleObject;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Phaser;
import java.util.function.Consumer;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.annotation.Transactional;
import shop.Wallet.Payment;

/** Whole programs that load a wallet before they take its key. */
final class WalletCases extends Cases {
  private final EntityManager entities = shop.getBean(EntityManager.class);
  private final Wallets wallets = shop.getBean(Wallets.class);

  static class Wallets {
    @Fenced(key = "'wallet-' + #p0", waitFor = "1m")
    @Transactional
    void run(int id, Runnable body) {
      body.run();
    }

    @Fenced(key = "wallet-1", waitFor = "1m")
    @Transactional
    void take(Object argument, Runnable body) {
      body.run();
    }
  }

  private record Order(int count, Wallet wallet) {}

  private static void reset() {
    Admin.SQL.update(
        """
        DELETE FROM wallet; INSERT INTO wallet VALUES (1, 0, 'Ann', 1, now(), '{"color": "red"}');
        DELETE FROM payment; INSERT INTO payment(wallet_id, cents) VALUES (1, 1), (1, 10)
        """);
    shop.getBean(EntityManagerFactory.class)
        .unwrap(SessionFactory.class)
        .getCache()
        .evictAllRegions();
  }

  private static void request(Runnable controller) {
    reset();
    inView(controller);
  }

  private Wallet wallet() {
    return entities.find(Wallet.class, 1);
  }

  private static String stored(String column) {
    return Admin.ask("SELECT " + column + " FROM wallet WHERE id = 1").get(0);
  }

  private static void deposit() {
    Admin.SQL.update("UPDATE wallet SET balance = balance + 100");
  }

  /** Each replica has its own Fence and sessions, and all have read before any takes the key. */
  @Case
  void everyIncrementAfterAPermissionCheckIsStored() {
    reset();
    var allHaveRead = new Phaser(4);
    Runnable replica =
        () -> {
          try (var context = start(pool(), Wallets.class)) {
            for (int i = 0; i < 25; i++) {
              inView(
                  () -> {
                    assertThat(wallet().holder).isEqualTo("Ann");
                    allHaveRead.arriveAndAwaitAdvance();
                    context
                        .getBean(Wallets.class)
                        .run(1, () -> inTransaction(() -> wallet().balance++));
                  });
            }
          } finally {
            allHaveRead.arriveAndDeregister();
          }
        };
    List<CompletableFuture<Void>> replicas = new ArrayList<>();
    for (int i = 0; i < 4; i++) {
      replicas.add(CompletableFuture.runAsync(replica, task -> new Thread(task).start()));
    }
    replicas.forEach(CompletableFuture::join);
    assertThat(stored("balance")).isEqualTo("100");
  }

  @Case
  void everyKindOfBlockUpdatesOrRefuses() {
    var key = shop.getBean(Fence.class).key("app", "wallet").waitFor(Duration.ofMinutes(1));
    List<Consumer<Runnable>> blocks =
        List.of(
            body -> wallets.run(1, body),
            billing::locked,
            body -> key.acquire(_ -> body.run()),
            body -> key.once(System.nanoTime(), _ -> body.run()));
    for (Consumer<Runnable> block : blocks) {
      request(
          () -> {
            Wallet wallet = wallet();
            deposit();
            block.accept(() -> inTransaction(() -> wallet.balance++));
            waitForRelease();
            wallet.balance++;
            deposit();
            assertThatThrownBy(() -> block.accept(() -> fail("the work has run")))
                .isInstanceOf(StaleObject.class);
            waitForRelease();
          });
      assertThat(stored("balance")).isEqualTo("201");
    }
  }

  @Case
  void theCallerRendersAndSavesItsManagedArgument() {
    request(
        () -> {
          Wallet wallet = wallet();
          wallet.holder = "Bob";
          wallet.settings.color = "blue";
          deposit();
          wallets.take(wallet, () -> wallet.balance++);
          assertThat(wallet.balance).isEqualTo(101);
          assertThat(wallet.payments).hasSize(2);
          inTransaction(() -> entities.merge(wallet).holder += "by");
        });
    assertThat(stored("concat_ws(' ', balance, holder, settings->>'color')"))
        .isEqualTo("101 Bobby blue");
  }

  @Case
  void jsonAndALazyReferenceAreUpdated() {
    request(
        () -> {
          Wallet wallet = wallet();
          Admin.SQL.update(
              "UPDATE wallet SET settings = '{\"color\": \"blue\"}', parent_id = 2;"
                  + " INSERT INTO wallet VALUES (2, 7)");
          wallets.run(1, () -> wallet.settings.color += wallet.parent.balance());
          assertThat(entities.contains(wallet.parent)).isTrue();
        });
    assertThat(stored("settings->>'color'")).isEqualTo("blue7");
  }

  @Case
  void aCallbackDoesNotCountTwice() {
    request(
        () -> {
          deposit();
          Wallet wallet = wallet();
          deposit();
          wallets.run(1, () -> assertThat(wallet.sum).isEqualTo(200));
        });
  }

  @Case
  void theSecondLevelCacheIsBypassed() {
    request(() -> assertThat(wallet().payments).hasSize(2));
    deposit();
    Admin.SQL.update("INSERT INTO payment(wallet_id, cents) VALUES (1, 20)");
    inView(
        () -> {
          assertThat(wallet().balance).as("the cached balance").isZero();
          assertThat(wallet().payments).hasSize(2);
          wallets.run(1, () -> wallet().balance += wallet().payments.size());
        });
    assertThat(stored("balance")).isEqualTo("103");
  }

  @Case
  void aCollectionKeepsItsFilter() {
    request(
        () -> {
          entities.unwrap(Session.class).enableFilter("large").setParameter("least", 10);
          List<Payment> before = wallet().payments;
          assertThat(before).hasSize(1);
          wallets.run(1, () -> assertThat(wallet().payments).isSameAs(before));
          Admin.SQL.update("INSERT INTO payment(wallet_id, cents) VALUES (1, 2), (1, 20)");
          wallets.run(
              1, () -> assertThat(wallet().payments).map(one -> one.cents).containsOnly(10, 20));
        });
  }

  @Case
  void nestedKeysKeepTheOuterChanges() {
    request(
        () -> {
          Admin.SQL.update("INSERT INTO wallet VALUES (2, 0)");
          Wallet from = wallet();
          Wallet to = entities.find(Wallet.class, 2);
          wallets.run(
              1,
              () -> {
                from.balance--;
                Admin.SQL.update("UPDATE wallet SET balance = 100 WHERE id = 2");
                wallets.run(2, () -> to.balance++);
              });
        });
    assertThat(Admin.ask("SELECT balance FROM wallet ORDER BY id")).containsExactly("-1", "101");
  }

  @Case
  void anOwnerThatEntersAgainReadsNothing() {
    request(
        () ->
            wallets.run(
                1,
                () -> {
                  assertThat(wallet().payments).hasSize(2);
                  jdbc.update("DELETE FROM payment");
                  wallets.run(1, () -> {});
                }));
  }

  private static Wallet newWallet() {
    var wallet = new Wallet();
    wallet.id = 2;
    wallet.rate = new BigDecimal("1.005");
    wallet.opened = Instant.parse("2027-01-08T10:00:00.123456789Z");
    return wallet;
  }

  @Case
  void aTransactionalCallerMayHaveSavedNewEntities() {
    for (boolean flushes : List.of(false, true)) {
      reset();
      inTransaction(
          () -> {
            Wallet wallet = wallet();
            Wallet added = newWallet();
            entities.persist(added);
            if (flushes) {
              entities.flush();
            }
            added.rate = BigDecimal.TEN;
            added.opened = Instant.EPOCH;
            var payment = new Payment();
            payment.wallet = wallet;
            assertThat(wallet.payments).hasSize(2);
            wallet.payments.add(payment);
            entities.persist(payment);
            wallets.run(1, () -> wallet.balance = wallet.payments.size());
          });
      assertThat(Admin.ask("SELECT balance + rate FROM wallet")).containsOnly("4.00", "10.00");
    }
  }

  @Case
  void aTransactionalCallerSeesTheNewRow() {
    reset();
    inTransaction(
        () -> {
          Wallet wallet = wallet();
          deposit();
          wallets.run(1, () -> wallet.balance++);
        });
    assertThat(stored("balance")).isEqualTo("101");
  }

  @Case
  void aCallerThatCatchesStaleObjectCannotCommit() {
    reset();
    Runnable caller =
        () -> {
          wallet().balance++;
          deposit();
          assertThatThrownBy(() -> wallets.run(1, () -> {})).isInstanceOf(StaleObject.class);
        };
    assertThatThrownBy(() -> inTransaction(caller)).isInstanceOf(UnexpectedRollbackException.class);
    assertThat(stored("balance")).isEqualTo("100");
  }

  @Case
  void aJobThatCatchesStaleObjectIsDoneOnlyAfterAnotherStatement() {
    Runnable catchesStale =
        () -> {
          wallet().balance++;
          deposit();
          assertThatThrownBy(() -> wallets.run(1, () -> {})).isInstanceOf(StaleObject.class);
        };
    Runnable refreshes =
        () -> {
          catchesStale.run();
          inTransaction(() -> entities.refresh(wallet()));
          wallets.run(1, () -> wallet().balance++);
        };
    assertThatThrownBy(() -> request(() -> billing.job("stale", catchesStale)))
        .hasMessageContainingAll("is not done, because", "from before the key");
    waitForRelease();
    request(() -> billing.job("stale", refreshes));
    waitForRelease();
    billing.job("stale", () -> fail("the job has run again"));
    assertThat(stored("balance")).isEqualTo("101");
  }

  @Case
  void aRefusalLeavesEveryEntityAsItWas() {
    request(
        () -> {
          Admin.SQL.update("INSERT INTO wallet VALUES (2, 0)");
          Wallet first = wallet();
          entities.find(Wallet.class, 2).balance++;
          deposit();
          assertThatThrownBy(() -> wallets.run(1, () -> {})).isInstanceOf(StaleObject.class);
          assertThat(first.balance).isZero();
        });
  }

  @Case
  void aLoopMayTakeManyKeysInOneSession() {
    int count = Integer.getInteger("loop", 30);
    request(
        () -> {
          Admin.SQL.update("INSERT INTO wallet SELECT generate_series(2, ?), 0", count);
          for (int id = 1; id <= count; id++) {
            Wallet wallet = entities.find(Wallet.class, id);
            Admin.SQL.update("UPDATE wallet SET balance = 100 WHERE id = ?", id);
            wallets.run(id, () -> wallet.balance++);
          }
        });
    assertThat(Admin.ask("SELECT balance FROM wallet")).hasSize(count).containsOnly("101");
  }

  @Case
  void anOutdatedOrEditedDetachedArgumentIsStale() {
    reset();
    Wallet outdated = wallet();
    wallets.take(outdated, () -> entities.merge(outdated).balance++);
    Wallet edited = wallet();
    edited.holder = "Bob";
    for (Wallet wallet : List.of(outdated, edited)) {
      for (Object argument :
          List.of(
              wallet,
              List.of(wallet),
              new Wallet[] {wallet},
              Map.of(1, Optional.of(wallet)),
              new Order(1, wallet))) {
        assertThatThrownBy(() -> wallets.take(argument, () -> fail("the method has run")))
            .isInstanceOf(StaleObject.class)
            .hasMessageContaining("pass its ID");
      }
    }
    Payment deleted = entities.createQuery("from payment", Payment.class).getResultList().get(0);
    Admin.SQL.update("DELETE FROM payment");
    assertThatThrownBy(() -> wallets.take(deleted, () -> {})).isInstanceOf(StaleObject.class);
  }

  @Case
  void aNewOrJustSavedArgumentPasses() {
    reset();
    Wallet added = newWallet();
    wallets.take(List.of(added, new Payment()), () -> entities.persist(added));
    wallets.take(added, () -> {});
    wallets.take(entities.getReference(Wallet.class, 1), () -> {});
  }
}

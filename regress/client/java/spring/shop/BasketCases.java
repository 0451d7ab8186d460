package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.fail;

import fencedb.spring.Fenced;
import fencedb.spring.StaleObject;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.Id;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.Version;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.List;
import java.util.function.Consumer;
import org.hibernate.Session;
import org.hibernate.annotations.SQLRestriction;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Transactional;

/** Entities from before the key with derived values, exact columns, hidden rows or no table. */
final class BasketCases extends Cases {
  private static final String RAISE = "UPDATE fruit SET cents = 20";

  private final EntityManager entities = shop.getBean(EntityManager.class);
  private final Baskets baskets = shop.getBean(Baskets.class);

  static class Baskets {
    @Fenced(key = "basket", waitFor = "1m")
    @Transactional
    void run(Runnable body) {
      body.run();
    }

    @Fenced(key = "basket", waitFor = "1m")
    @Transactional(isolation = Isolation.SERIALIZABLE)
    void serializable(Runnable body) {
      body.run();
    }

    @Fenced(key = "basket", waitFor = "1m")
    void take(Object argument) {}
  }

  @Entity(name = "memo")
  @SQLRestriction("deleted is null")
  static class Memo {
    @Id int id;
    @Version int version;
    Instant deleted;
    Cart.Address address;
    @ManyToOne Basket.Fruit fruit;
  }

  @Entity(name = "draft")
  @SQLRestriction("not deleted and not purged")
  static class Draft {
    @Id int id;
    boolean deleted;
  }

  /** It only holds the result of a native query, and has no table. */
  @Entity(name = "report")
  static class Report {
    @Id int id;
  }

  private static void request(Consumer<Basket> callback, Runnable controller) {
    Admin.SQL.update(
        """
        DELETE FROM basket; INSERT INTO basket VALUES (1, 10, 'x', 10.4, '2027-01-08 10:00:00.4Z');
        DELETE FROM basket_tags; INSERT INTO basket_tags VALUES (1, 'red');
        DELETE FROM fruit; INSERT INTO fruit VALUES (1, 1, 10);
        DELETE FROM memo; INSERT INTO memo VALUES (1, 0, NULL, 'Oslo', 1), (2, 0, NULL, NULL, NULL);
        DELETE FROM draft; INSERT INTO draft VALUES (1, false, false)
        """);
    Basket.onLoad = callback;
    try {
      inView(controller);
    } finally {
      Basket.onLoad = basket -> {};
    }
  }

  private static void request(Runnable controller) {
    request(basket -> {}, controller);
  }

  private Basket basket() {
    return entities.find(Basket.class, 1);
  }

  private static String stored(String column) {
    return Admin.ask("SELECT " + column + " FROM basket WHERE id = 1").get(0);
  }

  /** The caller loads and edits the basket, and the previous owner then changes rows. */
  private void run(
      Consumer<Basket> callback, Consumer<Basket> edit, String change, Consumer<Basket> method) {
    request(
        callback,
        () -> {
          edit.accept(basket());
          Admin.SQL.update(change);
          baskets.run(() -> method.accept(basket()));
        });
  }

  private void assertStale(
      String problem, Consumer<Basket> callback, Consumer<Basket> edit, String change) {
    assertThatThrownBy(() -> run(callback, edit, change, _ -> fail("the method has run")))
        .isInstanceOf(StaleObject.class)
        .hasMessageContaining(problem);
  }

  @Case
  void aDerivedColumnFollowsItsChildren() {
    run(one -> one.total = one.sum(), _ -> {}, RAISE, one -> assertThat(one.total).isEqualTo(20));
    assertThat(stored("total")).isEqualTo("20");
    // The callback's earlier result is unsaved, and its new one happens to be what is stored.
    String lower = "UPDATE fruit SET cents = 5";
    run(one -> one.total = 2 * one.sum(), _ -> {}, lower, _ -> {});
    assertThat(stored("total")).isEqualTo("10");
    // The callback no longer touches the column.
    run(one -> one.total = one.sum() < 20 ? 0 : one.total, _ -> {}, RAISE, _ -> {});
    assertThat(stored("total")).isEqualTo("10");
    assertStale("field total", one -> one.total = one.sum(), one -> one.total = 7, RAISE);
  }

  @Case
  void derivedValuesFollowSeveralKeysAndKeepTheCallersChanges() {
    request(
        one -> one.label.total = one.total = one.sum(),
        () -> {
          Basket basket = basket();
          for (int cents : List.of(20, 10, 0)) {
            basket.weight = BigDecimal.valueOf(cents);
            Admin.SQL.update("UPDATE fruit SET cents = ?", cents);
            baskets.run(() -> assertThat(basket.label.total).isEqualTo(cents));
            assertThat(basket.label.basket).isSameAs(basket);
            assertThat(stored("total || ' ' || weight")).isEqualTo(cents + " " + cents);
          }
        });
  }

  @Case
  void aTransientFieldIsTheCallbacksOrTheCallers() {
    Consumer<Basket> callback = one -> one.isCheap = one.sum() < 20;
    run(
        callback,
        one -> {
          one.actor = "Ann";
          one.label.total = 7;
        },
        RAISE,
        one -> {
          assertThat(one.isCheap).isFalse();
          assertThat(one.actor).isEqualTo("Ann");
          assertThat(one.label.total).isEqualTo(7);
        });
    assertStale("field actor", one -> one.actor = "" + one.sum(), one -> one.actor = "Ann", RAISE);
    assertStale(
        "field label", one -> one.label.total = one.sum(), one -> one.label.total = 7, RAISE);
  }

  @Case
  void aDerivedValueThatIsNotPlainIsStaleOnlyAfterItsOwnRowsChange() {
    assertStale("field prices", one -> one.prices = List.of(one.sum()), _ -> {}, RAISE);
    assertStale("field label", one -> one.label.prices = List.of(one.sum()), _ -> {}, RAISE);
    Consumer<Basket> tagger = one -> one.tags.forEach(tag -> tag.total = one.sum());
    assertStale("field tags", tagger, _ -> {}, RAISE);
    assertStale("field tags", tagger, _ -> {}, "UPDATE basket_tags SET name = 'blue'");
    run(tagger, _ -> {}, "UPDATE basket SET total = 1", one -> assertThat(one.total).isOne());
    run(
        one -> one.prices = List.of(System.identityHashCode(one)),
        _ -> entities.find(Memo.class, 2),
        "UPDATE memo SET city = 'Rome'",
        _ -> assertThat(entities.find(Memo.class, 2).address.city).isEqualTo("Rome"));
  }

  @Case
  void aNewEntityTakesDerivedValuesUnlessItsCallerHasSetThem() {
    request(
        one -> one.isCheap = one.total < 20,
        () -> {
          var basket = new Basket();
          basket.id = 2;
          inTransaction(() -> entities.persist(basket));
          basket.actor = "Ann";
          Admin.SQL.update("UPDATE basket SET total = 5");
          assertThatThrownBy(() -> baskets.run(() -> {})).hasMessageContaining("field actor");
          basket.actor = null;
          baskets.run(() -> assertThat(basket.isCheap).isTrue());
        });
  }

  @Case
  void aChangeIsNotTakenForRounding() {
    assertStale(
        "property weight",
        _ -> {},
        one -> one.weight = BigDecimal.ONE,
        "UPDATE basket SET weight = 10");
    String change = "UPDATE basket SET packed = '2027-01-08 10:00:00Z'";
    assertStale("property packed", _ -> {}, one -> one.packed = Instant.EPOCH, change);
    request(
        () -> {
          Basket detached = basket();
          entities.clear();
          baskets.take(detached);
          Admin.SQL.update("UPDATE basket SET weight = 10");
          assertThatThrownBy(() -> baskets.take(detached)).isInstanceOf(StaleObject.class);
        });
  }

  private void archive(int id) {
    Instant now = Instant.parse("2027-01-08T10:00:00.123456789Z");
    baskets.run(() -> entities.find(Memo.class, id).deleted = now);
  }

  private void assertGoneAfter(Runnable before, String change) {
    request(
        () -> {
          before.run();
          Admin.SQL.update(change);
          assertThatThrownBy(() -> baskets.run(() -> {})).hasMessageContaining("row is gone");
        });
  }

  @Case
  void onlyTheSessionsOwnSoftDeletePasses() {
    request(
        () -> {
          archive(1);
          baskets.run(() -> entities.find(Draft.class, 1).deleted = true);
          archive(2);
        });
    assertThat(Admin.ask("SELECT id FROM memo WHERE deleted IS NOT NULL")).hasSize(2);
    assertGoneAfter(() -> archive(1), "UPDATE memo SET version = 2");
    Runnable edit = () -> baskets.run(() -> entities.find(Memo.class, 1).address.city = "Rome");
    assertGoneAfter(edit, "UPDATE memo SET deleted = now()");
    assertGoneAfter(() -> archive(1), "DELETE FROM memo");
    assertGoneAfter(() -> entities.find(Draft.class, 1), "UPDATE draft SET purged = true");
  }

  @Case
  void anEntityWithoutATableIsNamed() {
    request(
        () -> {
          Object report = entities.createNativeQuery("SELECT 1 id", Report.class).getSingleResult();
          assertThatThrownBy(() -> baskets.run(() -> {}))
              .hasMessageContainingAll("Fence cannot read", Report.class.getName(), "detach it");
          entities.detach(report);
          baskets.run(() -> basket().total++);
        });
    assertThat(stored("total")).isEqualTo("11");
  }

  @Case
  void withoutAutocommitTheReadEndsOnlyATransactionThatItHasBegun() {
    request(
        () -> {
          Session session = entities.unwrap(Session.class);
          session.doWork(connection -> connection.setAutoCommit(false));
          inTransaction(this::basket);
          var level = entities.createNativeQuery("SHOW transaction_isolation");
          baskets.serializable(() -> assertThat(level.getSingleResult()).isEqualTo("serializable"));
          session.doWork(
              connection -> {
                try (var statement = connection.createStatement()) {
                  statement.execute("INSERT INTO invoice VALUES ('pending')");
                }
              });
          baskets.run(() -> assertThat(Admin.stored()).isEmpty());
        });
    assertThat(Admin.stored()).containsExactly("pending");
  }
}

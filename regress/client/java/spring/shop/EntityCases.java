package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.fail;

import fencedb.spring.Fenced;
import fencedb.spring.StaleObject;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Function;
import org.hibernate.SessionFactory;
import org.springframework.dao.OptimisticLockingFailureException;
import shop.Cart.Coupon;
import shop.Cart.Item;
import shop.Shelf.Box;

/** Entities that were loaded before the key was taken. */
final class EntityCases extends Cases {
  private final EntityManager entities = shop.getBean(EntityManager.class);

  static class Carts {
    @Fenced(key = "cart", waitFor = "1m")
    void run(Runnable body) {
      inTransaction(body);
    }

    @Fenced(key = "cart", waitFor = "1m")
    void take(Object argument) {}
  }

  private Cart cart() {
    return entities.find(Cart.class, 1);
  }

  private static String total() {
    return Admin.ask("SELECT total FROM cart").get(0);
  }

  /** Runs a request on new rows and a new bean. */
  private static void request(Consumer<Carts> controller) {
    Admin.SQL.update(
        """
        DELETE FROM cart; INSERT INTO cart VALUES (1, 0, 'Oslo');
        DELETE FROM cart_notes; INSERT INTO cart_notes VALUES (1, 'door', 'red');
        DELETE FROM cart_wishes; INSERT INTO cart_wishes VALUES (1, 2);
        DELETE FROM item; INSERT INTO item VALUES (1, 1), (2, 1);
        DELETE FROM item_stops; INSERT INTO item_stops VALUES (1, 'Bern'), (1, 'Graz');
        DELETE FROM coupon; INSERT INTO coupon VALUES (1, 0, 0)
        """);
    try (var context = start(pool(), Carts.class)) {
      inView(() -> controller.accept(context.getBean(Carts.class)));
    }
  }

  @Case
  void aRefreshedEntityStaysManagedAndHasCurrentCollections() {
    Consumer<Carts> controller =
        carts -> {
          Cart cart = cart();
          var before = cart.items;
          Admin.SQL.update("INSERT INTO item VALUES (3, 1)");
          carts.run(() -> assertThat(cart.items).hasSize(3));
          assertThat(before).hasSize(2);
          inTransaction(() -> cart.items.removeIf(item -> item.id == 2));
        };
    request(controller);
    assertThat(Admin.ask("SELECT id FROM item")).containsOnly("1", "3");
  }

  @Case
  void unloadedAndUnchangedCollectionsAreKept() {
    // The first change only moves a row, and the last one replaces the list that cascades.
    for (String change :
        List.of(
            "UPDATE item_stops SET city = city WHERE city = 'Bern'",
            "UPDATE cart SET total = 5",
            "UPDATE item SET price = 0 WHERE id = 2")) {
      Consumer<Carts> controller =
          carts -> {
            var unloaded = cart().coupons;
            var notes = cart().extras.notes;
            var stops = entities.find(Item.class, 1).stops;
            var origin = entities.find(Item.class, 1).origin;
            assertThat(notes).hasSize(1);
            Admin.SQL.update(change);
            carts.run(() -> {});
            unloaded.add(entities.find(Coupon.class, 1));
            notes.put("door", "blue");
            stops.removeIf(stop -> stop.city.equals("Graz"));
            inTransaction(() -> origin.city = "Rome");
          };
      request(controller);
      String stored =
          "SELECT concat_ws(' ', c.cart_id, notes, city) FROM coupon c, cart_notes, item_stops";
      assertThat(Admin.ask(stored)).as(change).containsExactly("1 blue Bern");
      assertThat(Admin.ask("SELECT city FROM item")).as(change).contains("Rome");
    }
  }

  @Case
  void anUnchangedEntityIsLeftAlone() {
    request(
        carts -> {
          var address = cart().address;
          cart().price = -1;
          carts.run(() -> address.city = "Rome");
          assertThat(cart().price).isEqualTo(-1);
        });
    assertThat(Admin.ask("SELECT city FROM cart")).containsExactly("Rome");
  }

  @Case
  void anUnchangedParentAddsUpItsChangedChildren() {
    Consumer<Carts> controller =
        carts -> {
          Admin.SQL.update("UPDATE item SET price = 100");
          var items = cart().items;
          Admin.SQL.update("UPDATE item SET price = 500 WHERE id = 2");
          carts.run(() -> cart().total = cart().price);
          assertThat(total()).isEqualTo("600");
          inTransaction(() -> items.remove(0));
        };
    request(controller);
    assertThat(Admin.ask("SELECT id FROM item")).containsOnly("2");
  }

  @Case
  void sumsAreUpdatedFromTheLeavesToTheRoot() {
    request(
        carts -> {
          assertSum(carts, "UPDATE part SET price = 5 WHERE id = 5", 9);
          assertSum(carts, "UPDATE part SET price = 5 WHERE id IN (1, 5)", 13);
          assertSum(carts, "INSERT INTO part VALUES (7, 3, 5)", 8);
          assertSum(carts, "UPDATE part SET whole_id = NULL WHERE id = 5", 4);
          assertSum(carts, "UPDATE part SET price = 5, whole_id = 2 WHERE id = 5", 9);
        });
  }

  /** Part 1 has the spare 2. The parts 2 to 5 each contain the next, which cascades back. */
  private void assertSum(Carts carts, String change, int expected) {
    entities.clear();
    Admin.SQL.update(
        """
        DELETE FROM part;
        INSERT INTO part VALUES (1, 1, NULL, 2), (2, 1, NULL, NULL), (3, 1, 2, NULL),
          (4, 1, 3, NULL), (5, 1, 4, NULL)
        """);
    Part root = entities.find(Part.class, 1);
    Admin.SQL.update(change);
    carts.run(() -> assertThat(root.sum()).as(change).isEqualTo(expected));
  }

  @Case
  void aChangedChildLoadsNothingElseAndLeavesOtherParentsAlone() {
    Consumer<Carts> controller =
        carts -> {
          Admin.SQL.update("UPDATE cart SET voucher_id = 1; INSERT INTO cart VALUES (2, 0)");
          Item item = cart().items.get(1);
          Cart other = entities.find(Cart.class, 2);
          other.price = -1;
          for (int i = 0; i < 2; i++) {
            Admin.SQL.update("UPDATE item SET price = price + 10 WHERE id = 2");
            carts.run(() -> item.price++);
          }
          assertThat(item.price).isEqualTo(23);
          assertThat(other.price).isEqualTo(-1);
        };
    request(controller);
  }

  @Case
  void eachKindOfChangeIsRefreshed() {
    assertSees("UPDATE cart SET status = 'paid'", cart -> cart.status, "paid");
    assertSees("UPDATE cart SET city = 'Rome'", cart -> cart.address.city, "Rome");
    assertSees("UPDATE cart SET best_id = 2", cart -> cart.best != null, true);
    assertSees(
        "UPDATE cart_notes SET notes_key = 'gate'", cart -> cart.extras.notes.get("gate"), "red");
    assertSees(
        "UPDATE cart_notes SET notes = 'blue'", cart -> cart.extras.notes.get("door"), "blue");
    assertSees("UPDATE item_stops SET city = 'Rome'", cart -> cart.items.get(0).stops.size(), 1);
    assertSees("UPDATE item SET price = 3 - id", cart -> cart.items.get(0).id, 2);
    assertSees("UPDATE item SET price = 4; UPDATE cart SET total = 1", cart -> cart.price, 8);
    assertSees("UPDATE item SET price = 4", cart -> cart.wishes.contains(cart.items.get(1)), true);
  }

  private void assertSees(String change, Function<Cart, Object> getter, Object expected) {
    request(
        carts -> {
          var _ = getter.apply(cart());
          Admin.SQL.update(change);
          carts.run(() -> assertThat(getter.apply(cart())).as(change).isEqualTo(expected));
        });
  }

  @Case
  void arraysAreCurrentAndCanBeWritten() {
    assertArrays("UPDATE shelf SET visits = 0", "1 a Bern 1");
    assertArrays("UPDATE shelf SET visits = 5", "1 a Bern 1");
    assertArrays("UPDATE shelf_sizes SET sizes = 5", "5 a Bern 1");
    assertArrays("UPDATE shelf_labels SET labels = 'b'", "1 b Bern 1");
    assertArrays("UPDATE shelf_stops SET city = 'Rome'", "1 a Rome 1");
    assertArrays("UPDATE box SET weight = 5", "1 a Bern 5");
    assertArrays("UPDATE box SET boxes_order = 1 - boxes_order", "1 a Bern 2");
  }

  private Shelf newShelf() {
    Admin.SQL.update(
        """
        DELETE FROM shelf; INSERT INTO shelf VALUES (1, 0);
        DELETE FROM shelf_sizes; INSERT INTO shelf_sizes VALUES (1, 0, 1);
        DELETE FROM shelf_labels; INSERT INTO shelf_labels VALUES (1, 0, 'a');
        DELETE FROM shelf_stops; INSERT INTO shelf_stops VALUES (1, 0, 'Bern');
        DELETE FROM box; INSERT INTO box VALUES (1, 1, 0, 1), (2, 1, 1, 2)
        """);
    return entities.find(Shelf.class, 1);
  }

  private static String firstElements(Shelf shelf) {
    return "%s %s %s %s"
        .formatted(shelf.sizes[0], shelf.labels[0], shelf.stops[0].city, shelf.boxes[0].weight);
  }

  private void assertArrays(String change, String expected) {
    Consumer<Carts> controller =
        carts -> {
          Shelf shelf = newShelf();
          Admin.SQL.update(change);
          carts.run(() -> assertThat(firstElements(shelf)).as(change).isEqualTo(expected));
          carts.run(
              () -> {
                shelf.sizes[0] = 9;
                shelf.labels[0] = "z";
                shelf.stops[0].city = "Graz";
                shelf.boxes[0].weight = 9;
              });
          entities.clear();
          assertThat(firstElements(entities.find(Shelf.class, 1)))
              .as(change)
              .isEqualTo("9 z Graz 9");
        };
    request(controller);
  }

  @Case
  void aCopyIsNeverStored() {
    Admin.SQL.update("DELETE FROM box; INSERT INTO box VALUES (1, NULL, NULL, 1)");
    Consumer<Carts> controller =
        carts -> {
          Box original = entities.find(Box.class, 1);
          // The copy shares the caller's connection, so it takes part in this transaction.
          Box.onLoad =
              box -> {
                if (!box.equals(original)) {
                  inTransaction(() -> box.weight++);
                }
              };
          try {
            carts.run(() -> {});
          } finally {
            Box.onLoad = box -> {};
          }
        };
    request(controller);
    assertThat(Admin.ask("SELECT weight FROM box")).containsExactly("1");
  }

  @Case
  void aChangeToAReplacedCollectionFails() {
    assertChangeFails("Cart.items", cart -> cart.items, items -> items.add(new Item()));
  }

  @Case
  void aChangeToAReplacedEmbeddedObjectFails() {
    assertChangeFails("Cart.address", cart -> cart.address, address -> address.city = "Rome");
    assertChangeFails(
        "Item.stops",
        cart -> entities.find(Item.class, 1).stops.iterator().next(),
        stop -> stop.city = "Rome");
  }

  private <T> void assertChangeFails(String name, Function<Cart, T> getter, Consumer<T> change) {
    request(
        carts -> {
          T held = getter.apply(cart());
          Admin.SQL.update(
              "INSERT INTO item VALUES (3, 1); DELETE FROM item_stops; UPDATE cart SET city = 'A'");
          carts.run(() -> {});
          change.accept(held);
          assertThatThrownBy(() -> inTransaction(() -> cart().total++))
              .hasStackTraceContaining(name + " would be lost");
        });
    assertThat(total()).isEqualTo("0");
  }

  @Case
  void aVersionedEntityKeepsItsOwnCheck() {
    Consumer<Carts> controller =
        carts -> {
          Coupon coupon = entities.find(Coupon.class, 1);
          Admin.SQL.update("UPDATE coupon SET version = 1, uses = 5");
          carts.run(() -> assertThat(coupon.uses).isEqualTo(5));
          assertThat(coupon.version).isZero();
          assertThatThrownBy(() -> carts.run(() -> coupon.uses++))
              .isInstanceOf(OptimisticLockingFailureException.class);
        };
    request(controller);
  }

  private static void run(Runnable before, Runnable method) {
    request(
        carts -> {
          before.run();
          Admin.SQL.update("UPDATE cart SET city = 'Rome'");
          carts.run(method);
        });
    assertThat(Admin.ask("SELECT city FROM cart")).containsExactly("Rome");
  }

  @Case
  void unsavedChangesAreKept() {
    run(() -> cart().total = 7, () -> {});
    assertThat(total()).isEqualTo("7");
    // The check must not persist the item before it has its ID.
    var item = new Item();
    run(() -> cart().items.add(item), () -> item.id = 3);
    assertThat(Admin.ask("SELECT id FROM item")).containsOnly("1", "2", "3");
    run(() -> cart().best = new Item(), () -> cart().best = null);
    run(() -> newShelf().sizes[0] = 9, () -> {});
    assertThat(Admin.ask("SELECT sizes FROM shelf_sizes")).containsExactly("9");
  }

  private static void assertStale(String problem, Runnable before, String change) {
    request(
        carts -> {
          before.run();
          Admin.SQL.update(change);
          for (int attempt = 0; attempt < 2; attempt++) {
            assertThatThrownBy(() -> carts.run(() -> fail("the method has run")))
                .isInstanceOf(StaleObject.class)
                .hasMessageContaining(problem);
          }
        });
  }

  @Case
  void aPropertyThatBothHaveChangedIsStale() {
    assertStale("property total", () -> cart().total++, "UPDATE cart SET total = 1");
    assertStale("property address", () -> cart().address.city = "A", "UPDATE cart SET city = 'B'");
    assertStale("property items", () -> cart().items.remove(0), "INSERT INTO item VALUES (3, 1)");
    assertStale(
        "property wishes", () -> cart().wishes.add(cart().items.get(0)), "DELETE FROM cart_wishes");
    assertStale(
        "property extras",
        () -> cart().extras.notes.put("gate", "red"),
        "UPDATE cart_notes SET notes = 'blue'");
  }

  @Case
  void aDeletedRowIsStaleUntilItsEntityIsDetached() {
    assertStale("row is gone; detach it", this::cart, "DELETE FROM item WHERE id = 2");
    run(
        () -> {
          entities.detach(entities.find(Coupon.class, 1));
          Admin.SQL.update("DELETE FROM coupon");
        },
        () -> {});
  }

  @Case
  void aSumMayFallToZero() {
    assertSees("UPDATE item SET price = 0", cart -> cart.price, 0);
  }

  @Case
  void aLargeObjectIsReadAgain() {
    request(
        carts -> {
          inTransaction(() -> cart().scan = "text");
          Admin.SQL.update("UPDATE cart SET total = 100, scan = lo_from_bytea(0, 'other')");
          Admin.SQL.update(
              "GRANT ALL ON LARGE OBJECT "
                  + Admin.ask("SELECT scan FROM cart").get(0)
                  + " TO PUBLIC");
          carts.run(() -> cart().total++);
          assertThat(cart().scan).isEqualTo("other");
        });
    assertThat(total()).isEqualTo("101");
  }

  @Case
  void manyEntitiesAreReadAgainInOneQueryForEachType() {
    Admin.SQL.update("INSERT INTO invoice SELECT generate_series(1, 100)");
    var statistics =
        shop.getBean(EntityManagerFactory.class).unwrap(SessionFactory.class).getStatistics();
    request(
        carts -> {
          invoices.findAll();
          cart();
          Admin.SQL.update("UPDATE cart SET total = 100");
          statistics.setStatisticsEnabled(true);
          carts.run(() -> cart().total++);
          statistics.setStatisticsEnabled(false);
        });
    assertThat(total()).isEqualTo("101");
    assertThat(statistics.getPrepareStatementCount()).isBetween(2L, 20L);
  }

  @Case
  void aDetachedArgumentIsComparedWithItsChildren() {
    for (String change : List.of("UPDATE item SET price = 2", "INSERT INTO item VALUES (3, 1)")) {
      request(
          carts -> {
            Cart cart = cart();
            entities.clear();
            carts.take(cart);
            Admin.SQL.update(change);
            assertThatThrownBy(() -> carts.take(cart)).isInstanceOf(StaleObject.class);
          });
    }
  }

  @Case
  void aDetachedArgumentWithAVersionMayBeEdited() {
    request(
        carts -> {
          Coupon coupon = entities.find(Coupon.class, 1);
          entities.clear();
          coupon.uses++;
          carts.take(coupon);
          Admin.SQL.update("UPDATE coupon SET version = 1");
          assertThatThrownBy(() -> carts.take(coupon)).isInstanceOf(StaleObject.class);
        });
  }
}

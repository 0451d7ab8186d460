package shop;

import jakarta.persistence.ElementCollection;
import jakarta.persistence.Embeddable;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.JoinColumn;
import jakarta.persistence.OneToMany;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.List;
import java.util.function.Consumer;
import org.hibernate.annotations.Parent;

/** An entity whose callback a case chooses. It is declared in basket.xml. */
@Entity
class Basket {
  static Consumer<Basket> onLoad = basket -> {};

  @Id int id;
  int total;
  Label label;
  BigDecimal weight;
  Instant packed;
  @ElementCollection List<Tag> tags;

  @OneToMany
  @JoinColumn(name = "basket_id")
  List<Fruit> fruits;

  transient boolean isCheap;
  transient String actor;
  transient List<Integer> prices;

  void addUp() {
    onLoad.accept(this);
  }

  int sum() {
    return fruits.stream().mapToInt(fruit -> fruit.cents).sum();
  }

  @Embeddable
  static class Label {
    String note;
    @Parent Basket basket;
    transient int total;
    transient List<Integer> prices;

    Basket getBasket() {
      return basket;
    }

    void setBasket(Basket basket) {
      this.basket = basket;
    }
  }

  @Embeddable
  static class Tag {
    String name;
    transient int total;
  }

  @Entity(name = "fruit")
  static class Fruit {
    @Id int id;
    int cents;
  }
}

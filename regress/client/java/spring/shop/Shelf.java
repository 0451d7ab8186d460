package shop;

import jakarta.persistence.CascadeType;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.JoinColumn;
import jakarta.persistence.OneToMany;
import jakarta.persistence.OrderColumn;
import jakarta.persistence.PostLoad;
import java.util.function.Consumer;
import shop.Cart.Address;

/** An entity whose collections are arrays, which Hibernate loads at once and does not wrap. */
@Entity
class Shelf {
  @Id int id;
  int visits;
  @ElementCollection @OrderColumn int[] sizes;
  @ElementCollection @OrderColumn String[] labels;
  @ElementCollection @OrderColumn Address[] stops;

  @OneToMany(cascade = CascadeType.ALL)
  @JoinColumn(name = "shelf_id")
  @OrderColumn
  Box[] boxes;

  @Entity(name = "box")
  static class Box {
    static Consumer<Box> onLoad = box -> {};

    @Id int id;
    int weight;

    @PostLoad
    void loaded() {
      onLoad.accept(this);
    }
  }
}

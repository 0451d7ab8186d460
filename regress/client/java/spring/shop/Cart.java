package shop;

import jakarta.persistence.CascadeType;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Embeddable;
import jakarta.persistence.Entity;
import jakarta.persistence.FetchType;
import jakarta.persistence.Id;
import jakarta.persistence.JoinColumn;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.Version;
import java.util.List;
import java.util.Objects;
import java.util.Set;

/** An entity with each kind of part that a refresh replaces or cascades to. */
@Entity
class Cart {
  @Id int id;
  int total;
  Address address;
  @ManyToOne Item best;

  @OneToMany(cascade = CascadeType.ALL, orphanRemoval = true, fetch = FetchType.EAGER)
  @JoinColumn(name = "cart_id", nullable = false)
  List<Item> items;

  @OneToMany(cascade = CascadeType.ALL)
  @JoinColumn(name = "cart_id")
  List<Coupon> coupons;

  @Embeddable
  static class Address {
    String city;

    @Override
    public boolean equals(Object other) {
      return other instanceof Address address && Objects.equals(city, address.city);
    }

    @Override
    public int hashCode() {
      return Objects.hashCode(city);
    }
  }

  @Entity(name = "item")
  static class Item {
    @Id Integer id;

    @ElementCollection(fetch = FetchType.EAGER)
    Set<Address> stops;
  }

  @Entity(name = "coupon")
  static class Coupon {
    @Id int id;
    @Version int version;
    int uses;
  }
}

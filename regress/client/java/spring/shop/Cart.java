package shop;

import jakarta.persistence.Access;
import jakarta.persistence.AccessType;
import jakarta.persistence.CascadeType;
import jakarta.persistence.Column;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Embeddable;
import jakarta.persistence.Entity;
import jakarta.persistence.FetchType;
import jakarta.persistence.Id;
import jakarta.persistence.JoinColumn;
import jakarta.persistence.JoinTable;
import jakarta.persistence.Lob;
import jakarta.persistence.ManyToMany;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.OrderBy;
import jakarta.persistence.PostLoad;
import jakarta.persistence.Version;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;

/** An entity with each kind of part that can be outdated. */
@Entity
class Cart {
  @Id int id;
  int total;
  Address address;
  Extras extras;
  @Lob String scan;
  @ManyToOne Item best;

  @ManyToOne(cascade = CascadeType.REFRESH, fetch = FetchType.LAZY)
  Coupon voucher;

  @ManyToMany
  @JoinTable(name = "cart_wishes")
  Set<Item> wishes;

  transient int price;

  @Column(updatable = false)
  String status;

  @OneToMany(cascade = CascadeType.ALL, orphanRemoval = true, fetch = FetchType.EAGER)
  @JoinColumn(name = "cart_id", nullable = false)
  @OrderBy("price, id")
  List<Item> items;

  transient List<Coupon> coupons;

  @Access(AccessType.PROPERTY)
  @OneToMany(cascade = CascadeType.ALL)
  @JoinColumn(name = "cart_id")
  List<Coupon> getCoupons() {
    return coupons;
  }

  void setCoupons(List<Coupon> coupons) {
    this.coupons = Objects.requireNonNull(coupons);
  }

  @PostLoad
  void addUp() {
    price = items.stream().mapToInt(item -> item.price).sum();
  }

  @Embeddable
  static class Extras {
    @ElementCollection Map<String, String> notes;
  }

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
    int price;
    Address origin;

    @ElementCollection(fetch = FetchType.EAGER)
    Set<Address> stops;

    @Override
    public boolean equals(Object other) {
      return other instanceof Item item && Objects.equals(id, item.id) && price == item.price;
    }

    @Override
    public int hashCode() {
      return price;
    }
  }

  @Entity(name = "coupon")
  static class Coupon {
    @Id int id;
    @Version int version;
    int uses;
  }
}

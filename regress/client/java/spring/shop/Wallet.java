package shop;

import jakarta.persistence.CascadeType;
import jakarta.persistence.Entity;
import jakarta.persistence.FetchType;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.PostLoad;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import org.hibernate.annotations.Cache;
import org.hibernate.annotations.CacheConcurrencyStrategy;
import org.hibernate.annotations.Filter;
import org.hibernate.annotations.FilterDef;
import org.hibernate.annotations.JdbcTypeCode;
import org.hibernate.annotations.ParamDef;
import org.hibernate.type.SqlTypes;

/** A cached entity with columns that round, a filter, and a callback that adds to its result. */
@Entity
@Cache(usage = CacheConcurrencyStrategy.NONSTRICT_READ_WRITE)
@FilterDef(name = "large", parameters = @ParamDef(name = "least", type = Integer.class))
class Wallet {
  @Id int id;
  int balance;
  String holder;
  BigDecimal rate;
  Instant opened;

  @JdbcTypeCode(SqlTypes.JSON)
  Settings settings;

  @ManyToOne(fetch = FetchType.LAZY)
  Wallet parent;

  @OneToMany(mappedBy = "wallet", cascade = CascadeType.ALL)
  @Filter(name = "large", condition = "cents >= :least")
  @Cache(usage = CacheConcurrencyStrategy.NONSTRICT_READ_WRITE)
  List<Payment> payments = new ArrayList<>();

  transient int sum;

  @PostLoad
  void addUp() {
    sum += balance;
  }

  int balance() {
    return balance;
  }

  /** It has no equals, so Hibernate always takes it for changed. */
  public static class Settings {
    public String color;
  }

  @Entity(name = "payment")
  static class Payment {
    @Id
    @GeneratedValue(strategy = GenerationType.IDENTITY)
    Integer id;

    @ManyToOne Wallet wallet;
    int cents;
  }
}

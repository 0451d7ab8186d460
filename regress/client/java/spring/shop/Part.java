package shop;

import jakarta.persistence.CascadeType;
import jakarta.persistence.Embeddable;
import jakarta.persistence.Entity;
import jakarta.persistence.FetchType;
import jakarta.persistence.Id;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.PostLoad;
import java.util.List;

/** An entity that derives its sum from the sums of others, through a proxy and a collection. */
@Entity
class Part {
  @Id int id;
  int price;
  Contents contents;

  @ManyToOne(cascade = CascadeType.REFRESH, fetch = FetchType.LAZY)
  Part whole;

  @ManyToOne(cascade = CascadeType.REFRESH, fetch = FetchType.LAZY)
  Part spare;

  private transient int sum;

  int sum() {
    return sum;
  }

  @PostLoad
  void addUp() {
    sum = price + (spare == null ? 0 : spare.sum());
    sum += contents.parts.stream().mapToInt(Part::sum).sum();
  }

  @Embeddable
  static class Contents {
    @OneToMany(cascade = CascadeType.ALL, mappedBy = "whole")
    List<Part> parts;
  }
}

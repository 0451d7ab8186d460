package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.Id;
import java.util.UUID;

@Entity
class Invoice {
  @Id @GeneratedValue UUID id;
  long replica = Shop.REPLICA;
  int run;
}

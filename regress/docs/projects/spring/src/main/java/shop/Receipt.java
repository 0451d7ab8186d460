package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;

@Entity
class Receipt {
  @Id long id;
  long cents;
}

package wallets;

import static java.nio.charset.StandardCharsets.UTF_8;

import jakarta.persistence.*;
import java.util.Scanner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.transaction.support.TransactionTemplate;

@SpringBootApplication
class WithHibernate {
  public static void main(String[] arguments) {
    var beans = SpringApplication.run(WithHibernate.class, arguments);
    Wallets wallets = beans.getBean(Wallets.class);
    EntityManager entityManager = beans.getBean(EntityManager.class);
    TransactionTemplate transactions = beans.getBean(TransactionTemplate.class);
    Scanner lines = new Scanner(System.in, UTF_8);
    while (lines.hasNextLine()) {
      boolean clears = lines.nextLine().equals("clear");
      transactions.executeWithoutResult(
          status -> {
            wallets.findById(7).orElseThrow();
            System.out.println("read");
            lines.nextLine();
            entityManager
                .createNativeQuery("SELECT fence.fence_lock('wallets', 7)")
                .getSingleResult();
            if (clears) {
              entityManager.clear();
            }
            wallets.findById(7).orElseThrow().cents++;
          });
      System.out.println("committed");
    }
  }
}

interface Wallets extends JpaRepository<Wallet, Integer> {}

@Entity
class Wallet {
  @Id int id;
  int cents;
}

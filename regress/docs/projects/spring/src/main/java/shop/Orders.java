package shop;

import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

@Service
class Orders {
  private final Prices prices;
  private final Receipts receipts;

  Orders(Prices prices, Receipts receipts) {
    this.prices = prices;
    this.receipts = receipts;
  }

  @Transactional
  public void settle(long id) {
    long cents = prices.quote(id); // a slow call to another service
    var receipt = new Receipt();
    receipt.id = id;
    receipt.cents = cents;
    receipts.save(receipt);
  }
}

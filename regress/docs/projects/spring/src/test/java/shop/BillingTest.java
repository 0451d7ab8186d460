package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.transaction.annotation.Transactional;

/** The application's own tests, each of which expects the job to run. */
@SpringBootTest
class BillingTest {
  @Autowired Billing billing;
  @Autowired Invoices invoices;

  @RepeatedTest(2)
  void billingStoresAnInvoice() {
    long before = invoices.count();
    billing.bill();
    assertEquals(before + 1, invoices.count());
  }

  @Test
  @Transactional
  void billingStoresAnInvoiceInTheTestsTransaction() {
    billingStoresAnInvoice();
  }
}

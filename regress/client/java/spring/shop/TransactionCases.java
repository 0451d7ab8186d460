package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import fencedb.FenceException.Refused;
import jakarta.persistence.EntityManager;
import java.util.List;
import org.jooq.DSLContext;
import org.jooq.impl.DSL;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Libraries for data access, and Spring's transactions. */
final class TransactionCases extends Cases {
  @Case
  void aRepositoryIsFenced() {
    assertFenced(billing::run, this::save);
  }

  @Case
  void jdbcTemplateIsFenced() {
    assertFenced(billing::run, inserter(jdbc.getDataSource()));
  }

  @Case
  void jooqIsFenced() {
    DSLContext jooq = shop.getBean(DSLContext.class);
    assertFenced(
        billing::run, name -> jooq.insertInto(DSL.table("invoice")).values(name).execute());
  }

  @Case
  void myBatisIsFenced() {
    assertFenced(billing::transact, shop.getBean(Shop.InvoiceMapper.class)::insert);
  }

  @Case
  void theMethodsTransactionCommitsInsideTheBlock() {
    assertFenced(
        billing::transact,
        name -> shop.getBean(EntityManager.class).persist(new Shop.Invoice(name)));
  }

  @Case
  void aWriteThatWasFlushedBeforeTheLossIsNotStored() {
    assertThatThrownBy(
            () ->
                billing.transact(
                    () -> {
                      invoices.saveAndFlush(new Shop.Invoice("flushed"));
                      Admin.depose();
                    }))
        .isInstanceOf(Refused.class);
    assertThat(Admin.stored()).isEmpty();
  }

  @Case
  void aCallersLateFlushIsFenced() {
    assertCallerIsFenced(billing::transact);
  }

  @Case
  void aCallersTransactionOnAnotherDataSourceIsRefused() {
    assertOtherTransactionIsRefused(billing::run);
  }

  @Case
  void aCallerMayHaveReadAnotherDataSource() {
    assertCallerIsFenced(
        body -> {
          new JdbcTemplate(unpooled()).execute("SELECT 1");
          billing.run(body);
        });
  }

  @Case
  void aCallersTransactionEntersOneKeyInALoop() {
    inTransaction(() -> List.of("a", "b", "c").forEach(name -> billing.transact(() -> save(name))));
    assertThat(Admin.stored()).containsExactly("a", "b", "c");
  }

  @Case
  void aJobStaysDueIfItsCallerRollsBack() {
    for (String name : List.of("undone", "second", "third")) {
      shop.getBean(TransactionTemplate.class)
          .executeWithoutResult(
              status -> {
                billing.job("inside", () -> save(name));
                if (name.equals("undone")) {
                  status.setRollbackOnly();
                }
              });
      waitForRelease();
    }
    assertThat(Admin.stored()).containsExactly("second");
  }

  @Case
  void aJobIsDoneAlthoughItRollsBackATrialWrite() {
    billing.job(
        "trial",
        () ->
            shop.getBean(TransactionTemplate.class)
                .executeWithoutResult(
                    status -> {
                      invoices.saveAndFlush(new Shop.Invoice("undone"));
                      status.setRollbackOnly();
                    }));
    waitForRelease();
    billing.job("trial", () -> save("again"));
    assertThat(Admin.stored()).isEmpty();
  }

  @Case
  void requiresNewInsideABlockIsFenced() {
    assertFenced(billing::transact, name -> billing.transactApart(() -> save(name)));
  }

  @Case
  void requiresNewInsideACallersTransactionIsFenced() {
    assertFenced(body -> inTransaction(() -> billing.transactApart(body)), this::save);
  }

  @Case
  void aCallAfterTheCallersCommitIsFenced() {
    assertFenced(
        body ->
            inTransaction(
                () ->
                    TransactionSynchronizationManager.registerSynchronization(
                        new TransactionSynchronization() {
                          @Override
                          public void afterCommit() {
                            billing.transactApart(body);
                          }
                        })),
        this::save);
  }

  @Case
  void readOnlyTransactionsWork() {
    save("a");
    billing.read(() -> assertThat(invoices.count()).isOne());
    waitForRelease();
    billing.read(() -> billing.transactApart(() -> save("b")));
    assertThat(Admin.stored()).containsExactly("a", "b");
  }

  @Case
  void anEntityManagerFromBeforeTheBlockIsFenced() {
    inView(
        () -> {
          invoices.count();
          assertFenced(billing::transact, this::save);
          save("outside");
        });
    assertThat(Admin.stored()).containsExactly("first", "next", "outside");
  }
}

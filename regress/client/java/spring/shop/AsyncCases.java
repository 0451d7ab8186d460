package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import fencedb.Fence;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import org.springframework.boot.SpringBootVersion;

final class AsyncCases extends Cases {
  private final Shop.Mailer mailer = shop.getBean(Shop.Mailer.class);

  @Case
  void anAsyncCallIsFencedAndKeepsItsDecorator() {
    int before = Shop.DECORATED.get();
    assertFenced(
        billing::run, name -> assertThat(mailer.send(() -> save(name)).join()).isEqualTo("sent"));
    assertThat(Shop.DECORATED).hasValue(before + 3);
  }

  @Case
  void aListenerGetsTheOwnerOnlyBeforeTheCommit() {
    var event = new Shop.Billed(new CompletableFuture<>(), new CompletableFuture<>());
    billing.run(
        () -> {
          inTransaction(() -> shop.publishEvent(event));
          waitUntil(() -> event.ownedBefore().isDone() && event.ownedAfter().isDone());
        });
    assertThat(event.ownedBefore()).isCompletedWithValue(true);
    assertThat(event.ownedAfter()).isCompletedWithValue(false);
  }

  @Case
  void anAsyncMethodMayUnfenceItself() throws Exception {
    var ended = new AtomicBoolean();
    var call =
        billing.call(
            "k",
            () ->
                mailer.post(
                    () -> {
                      waitUntil(ended::get);
                      Fence.unfenced(() -> save("free"));
                    }));
    ended.set(true);
    call.join();
    assertThat(Admin.stored()).containsExactly("free");
  }

  @Case
  void anExecutorsThreadKeepsNoOwner() {
    billing.run(() -> assertThat(mailer.hasOwner().join()).isTrue());
    assertThat(mailer.hasOwner().join()).isFalse();
  }

  @Case
  void anAsyncCallOutlivesItsBlockOnlyIfUnfenced() throws Exception {
    var ended = new AtomicBoolean();
    Function<String, CompletableFuture<String>> later =
        name ->
            mailer.send(
                () -> {
                  waitUntil(ended::get);
                  save(name);
                });
    var calls =
        billing.call(
            "k", () -> List.of(later.apply("late"), Fence.unfenced(() -> later.apply("free"))));
    ended.set(true);
    calls.get(1).join();
    assertCausedByRefusal(calls.get(0)::join);
    assertThatThrownBy(calls.get(0)::join).hasMessageContaining("unfenced");
    assertThat(Admin.stored()).containsExactly("free");
  }

  @Case
  void aJobIsDoneWithoutTheAsyncWorkThatItDoesNotAwait() {
    var ended = new AtomicBoolean();
    var call = new AtomicReference<CompletableFuture<String>>();
    Runnable late =
        () -> {
          waitUntil(ended::get);
          save("late");
        };
    billing.job("unawaited", () -> call.set(mailer.post(late)));
    ended.set(true);
    assertCausedByRefusal(call.get()::join);
    waitForRelease();
    billing.job("unawaited", () -> save("again"));
    assertThat(Admin.stored()).isEmpty();
  }

  @Case
  void anAsyncMethodTakesItsKeyOnItsOwnThread() {
    assertThat(mailer.sendAsOwner(() -> save("first")).join()).isEqualTo("sent");
    waitForRelease();
    assertCausedByRefusal(
        mailer.sendAsOwner(
                () -> {
                  Admin.depose();
                  save("late");
                })
            ::join);
    assertThat(Admin.stored()).containsExactly("first");
  }

  @Case
  void theNewerBootRunsOnVirtualThreads() {
    var thread = new AtomicReference<String>();
    mailer.send(() -> thread.set(Thread.currentThread().toString())).join();
    assertThat(thread.get().startsWith("VirtualThread"))
        .isEqualTo(SpringBootVersion.getVersion().startsWith("4."));
  }
}

package fencedb;

import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.DriverManager;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Gives a Fence wrapped connections, as a pool does, and blocks its first call. Prints whether a
 * free key is served meanwhile, and the number of logins: first by default, and then with a limit.
 */
final class Borrowing {
  private final CompletableFuture<Boolean> blocked = new CompletableFuture<>();
  private final CompletableFuture<Boolean> freed = new CompletableFuture<>();
  private final AtomicInteger logins = new AtomicInteger();

  public static void main(String[] arguments) throws Exception {
    new Borrowing().run(arguments[0], false);
    new Borrowing().run(arguments[0], true);
  }

  private void run(String url, boolean hasLimit) throws Exception {
    Fence.Connector pool = () -> wrap(DriverManager.getConnection(url));
    Duration lease = Duration.ofHours(1);
    try (var fence = hasLimit ? new Fence(pool, lease, null, 3) : new Fence(pool, lease, null)) {
      Thread first = acquire(fence.key("blocked", "k" + hasLimit));
      blocked.get();
      Thread second = acquire(fence.key("free", "k" + hasLimit));
      boolean isServed = second.join(Duration.ofMillis(hasLimit ? 60_000 : 500));
      System.out.println(isServed + " " + logins);
      freed.complete(true);
      first.join();
      second.join();
    }
  }

  private static Thread acquire(Key key) {
    return Thread.startVirtualThread(() -> key.enter(Duration.ZERO).orElseThrow().close());
  }

  private Connection wrap(Connection target) {
    logins.incrementAndGet();
    return (Connection)
        Proxy.newProxyInstance(
            Borrowing.class.getClassLoader(),
            new Class<?>[] {Connection.class},
            (proxy, method, arguments) -> {
              if (method.getName().equals("prepareStatement") && blocked.complete(true)) {
                freed.join();
              }
              return method.invoke(target, arguments);
            });
  }
}

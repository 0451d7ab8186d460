package fencedb;

import fencedb.FenceException.Refused;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.sql.SQLTransientException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import org.jspecify.annotations.NullUnmarked;

/**
 * Java's actor for the scenes; see ../../scenes/README.md. It is in the client's package because a
 * scene uses one owner from many threads, and releases a leader's key from outside.
 */
@NullUnmarked
final class Actor extends Handler {
  private static final Logger LOGGER = Logger.getLogger("fencedb");

  private record Kept(Owner owner, List<CurrentBlock> blocks, Runnable release) {}

  private record Leading(Order order, CompletableFuture<Boolean> end) {}

  private final Database database;
  private final Fence fence;
  private final Map<String, Order> orders = new ConcurrentHashMap<>();
  private final Map<String, Thread> threads = new ConcurrentHashMap<>();
  private final Map<String, Kept> kept = new ConcurrentHashMap<>();
  private final Map<String, Order> hangs = new ConcurrentHashMap<>();
  private final Set<Leading> leaders = ConcurrentHashMap.newKeySet();

  private volatile boolean hasLoggedOutage;

  private Actor(String[] arguments) throws IOException {
    database = new Database(URI.create(arguments[0]));
    Duration lease = Order.time(arguments[1]);
    String most = System.getenv("MAX_CONNECTIONS");
    fence =
        most == null
            ? new Fence(database::connect, lease, arguments[2])
            : new Fence(database::connect, lease, arguments[2], Integer.parseInt(most));
  }

  public static void main(String[] arguments) throws Exception {
    var actor = new Actor(arguments);
    LOGGER.setUseParentHandlers(false);
    actor.database.warmUp();
    if (arguments.length == 3) {
      actor.warmUp();
    }
    actor.database.closeIdle();
    LOGGER.addHandler(actor);
    Runtime.getRuntime().addShutdownHook(new Thread(actor::shutDown));
    Order.say("ready");
    new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))
        .lines()
        .map(Order::of)
        .forEach(actor::start);
    var _ = actor.fence.session.waiters.close(); // Otherwise a release could let one win.
    actor.kept.values().forEach(one -> one.release().run());
    System.exit(0);
  }

  /** A new JVM and new backends are slow, which must not cost a scene its short lease. */
  private void warmUp() throws Exception {
    Session session = fence.session;
    if (session.timing.lease() >= 10 * Timing.SECOND) {
      session.calls.call(
          new Name("warm-up", "open"),
          kept -> {
            session.open(kept);
            return true;
          });
      return;
    }
    Key key = fence.key("warm-up", UUID.randomUUID().toString()).waitFor(Duration.ofSeconds(20));
    try {
      key.acquire(
          owner -> {
            session.renewals.call(
                () -> owner.lease().call(session.renewals, 20 * Timing.SECOND, "fence_renew"));
            database.transaction(connection -> connection.execute("SELECT 1"));
          });
    } catch (Refused | SQLException e) {
      // It was that slow.
    }
  }

  private void shutDown() {
    fence.close();
    leaders.forEach(leading -> leading.order().tell("ok"));
  }

  private void start(Order order) {
    var thread =
        new Thread(
            () -> {
              try {
                order.tell(("ok " + obey(order)).strip());
              } catch (Exception e) {
                order.fail(e);
              }
            });
    orders.put(order.id(), order);
    threads.put(order.id(), thread);
    thread.start();
  }

  private Object obey(Order order) throws Exception {
    String name = order.word(0);
    switch (order.verb()) {
      case "acquire" -> {
        return acquire(key(name, order.word(1)).maxHold(Order.time(order.word(2))));
      }
      case "once" -> {
        return once(order) ? "ran" : "skipped";
      }
      case "job" -> {
        return job(order) ? "ran" : "skipped";
      }
      case "call" -> {
        return call(name, order.word(1), order.word(2), order.word(3));
      }
      case "number" -> {
        return takesOnlyDurations() ? "uncompilable" : "";
      }
      case "term" -> term(name, order.word(2));
      case "rest" -> {
        return rest(kept.get(name).owner(), order.word(1));
      }
      case "hold" -> {
        for (int i = 0; i < Integer.parseInt(order.word(1)); i++) {
          Key key = key(name + i, "0");
          CurrentBlock.within(List.of(), () -> acquire(key));
        }
      }
      case "write" -> write(kept.get(name), order);
      case "lead" -> lead(order);
      case "cancel" -> threads.get(name).interrupt();
      case "go" -> orders.get(name).go().complete(true);
      case "release" -> kept.get(name).release().run();
      case "progress" -> kept.get(name).owner().progress();
      case "hang" -> hangs.put(name, order);
      // One thread enforces the deadlines of all queries, and this keeps it busy.
      case "suspend" -> Threads.after(0, () -> Threads.pause(Timing.FOREVER));
      default -> throw new IllegalArgumentException(order.verb());
    }
    return "";
  }

  private Key key(String name, String wait) {
    Duration maxStall = Order.time(System.getenv().getOrDefault("MAX_STALL_MS", "-"));
    return fence.key("scene", name).waitFor(Order.time(wait)).maxStall(maxStall);
  }

  private Object call(String name, String wait, String call, String inner) {
    boolean isLast = inner.equals("-");
    Key key = isLast && !wait.equals("-") ? key(name, wait) : fence.key("scene", name);
    var answer = new AtomicReference<Object>("skipped");
    Work<RuntimeException> work =
        owner -> answer.set(isLast ? owner.epoch() : call(name, wait, inner, "-"));
    if (call.equals("once")) {
      key.once(1, work);
    } else {
      key.acquire(work);
    }
    return answer.get();
  }

  private static boolean takesOnlyDurations() {
    return Arrays.stream(Key.class.getMethods())
        .filter(method -> method.getName().matches("waitFor|max.*"))
        .allMatch(method -> method.getParameterTypes()[0].equals(Duration.class));
  }

  private void term(String name, String end) {
    Work<InterruptedException> work =
        owner -> {
          Order.say("leading " + name + " " + owner.epoch());
          if (owner.epoch() > 1 || end.equals("stay")) {
            owner.sleep(Order.time("-"));
          } else if (end.equals("throw")) {
            throw new IllegalStateException("thrown");
          }
        };
    Leader leader = fence.key("scene", name).leader(work);
    try (leader) {
      Threads.pause(Timing.FOREVER);
    }
  }

  private long acquire(Key key) {
    Key.Entry entry = key.enter(Duration.ZERO).orElseThrow();
    keep(
        entry.owner(),
        () -> {
          try {
            entry.close();
          } catch (Refused e) {
            // The order that was refused has reported it.
          }
        });
    return entry.owner().epoch();
  }

  private void keep(Owner owner, Runnable release) {
    String name = owner.lease().name.key();
    kept.put(name, new Kept(owner, CurrentBlock.all(), release));
    owner
        .lease()
        .onLoss(
            () -> Order.say("lost " + name + " " + owner.loss().map(Refused::code).orElse("-")));
  }

  private static String rest(Owner owner, String time) throws InterruptedException {
    try {
      owner.sleep(Order.time(time));
      return "-";
    } catch (Refused e) {
      return "lost";
    }
  }

  private void write(Kept one, Order order) throws Exception {
    one.owner().lease().check(); // The pool would wait for a server that is gone.
    try {
      CurrentBlock.runWithin(
          one.blocks(),
          () ->
              database.transaction(
                  connection -> {
                    connection.insert(one.owner(), order.word(1));
                    if (order.word(2).equals("pause")) {
                      order.pause();
                    } else if (order.word(2).equals("restart")) {
                      connection.restart();
                    }
                  }));
    } catch (SQLTransientException e) {
      one.owner().lease().check(); // as the end of a block does
      throw e;
    }
  }

  private boolean once(Order order) throws Exception {
    return key(order.word(0), order.word(2))
        .once(
            Long.parseLong(order.word(1)),
            owner ->
                database.transaction(
                    connection -> {
                      connection.insert(owner, order.word(1));
                      owner.finish(connection.hooked());
                      if (order.word(3).equals("pause")) {
                        order.pause();
                      }
                    }));
  }

  private boolean job(Order order) {
    Key key = key(order.word(0), order.word(3));
    Long tick = order.word(1).equals("-") ? null : Long.valueOf(order.word(1));
    Long interval = order.word(2).equals("-") ? null : Long.valueOf(order.word(2));
    var steps = new Steps(database, order);
    try {
      return (tick == null && interval != null)
          ? key.once(Duration.ofMillis(interval), steps::run)
          : key.run(new Request.Schedule(tick, interval), steps::run);
    } finally {
      steps.afterJob();
    }
  }

  private void lead(Order order) {
    String name = order.word(0);
    var leading = new Leading(order, new CompletableFuture<>());
    leaders.add(leading);
    Leader leader =
        key(name, "0")
            .leader(
                owner -> {
                  keep(owner, owner.lease()::release);
                  Order.say("leading " + name + " " + owner.epoch());
                  while (true) {
                    if (hangs.containsKey(name)) {
                      hang(owner, hangs.remove(name));
                    }
                    if (!order.word(1).equals("quiet")) {
                      database.transaction(
                          connection -> connection.insert(owner, fence.session.label));
                    }
                    owner.sleep(Duration.ofMillis(50));
                  }
                });
    try (leader) {
      leading.end().join();
    } finally {
      leaders.remove(leading);
    }
  }

  private void hang(Owner owner, Order order) throws Exception {
    try {
      switch (order.word(1)) {
        case "until-loss" -> {
          order.tell("paused");
          owner.sleep(Order.time("-"));
        }
        case "stuck", "deaf" -> order.pause();
        default ->
            database.transaction(
                connection -> {
                  connection.insert(owner, "hung");
                  if (order.word(1).equals("inside")) {
                    order.pause();
                  } else {
                    order.runSlowStatement(connection);
                  }
                });
      }
    } finally {
      order.tell("woke");
    }
  }

  /** A leader never gives up. Where the scenes' {@code lead} ends, it logs at the level ERROR. */
  @Override
  public void publish(LogRecord event) {
    if (event.getMessage().startsWith("outage:")) {
      hasLoggedOutage = true;
    } else if (event.getMessage().startsWith("outage-") && !hasLoggedOutage) {
      return; // It began during the warm-up.
    }
    Order.say(event.getLevel() + " " + event.getMessage());
    if (event.getLevel().getName().equals("SEVERE")
        && !"53100".equals(Errors.state(event.getThrown()))) {
      for (Leading leading : leaders) {
        Order order = leading.order();
        if (event.getMessage().contains(key(order.word(0), "0").toString())
            && !order.word(1).equals("retry")) {
          leading.end().completeExceptionally(event.getThrown());
        }
      }
    }
  }

  @Override
  public void flush() {}

  @Override
  public void close() {}
}

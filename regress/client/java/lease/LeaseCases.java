package fencedb;

import com.google.gson.JsonParser;
import fencedb.FenceException.Contended;
import fencedb.FenceException.Unavailable;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.OptionalLong;
import java.util.TimeZone;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.regex.Pattern;
import org.jspecify.annotations.NullUnmarked;

/** What no scene can show. Each line of the input has the name of a case and a JDBC URL. */
@NullUnmarked
final class LeaseCases extends Handler {
  private static final Logger LOGGER = Logger.getLogger("fencedb");
  private static final Duration HOUR = Duration.ofHours(1);
  private static final Duration SHORT = Duration.ofSeconds(2);

  private final List<String> log = new CopyOnWriteArrayList<>();
  private final String url;
  private final Fence fence;
  private final Key key;
  private final ExecutorService threads;

  private LeaseCases(String url) {
    this.url = url;
    fence = new Fence(this::connect, HOUR, null);
    key = fence.key("app", "k");
    threads = Executors.newVirtualThreadPerTaskExecutor();
  }

  public static void main(String[] arguments) throws Exception {
    LOGGER.setUseParentHandlers(false);
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] words = line.split(" ", 2);
      var one = new LeaseCases(words[1]);
      LOGGER.addHandler(one);
      String result = "ok";
      try (one.fence) {
        LeaseCases.class.getDeclaredMethod(words[0]).invoke(one);
      } catch (InvocationTargetException e) {
        result =
            Text.escaped(e.getCause() + Arrays.toString(e.getCause().getStackTrace()) + one.log);
      }
      LOGGER.removeHandler(one);
      System.out.println(result);
    }
  }

  void testVirtualThreadsTakeTurnsWhileSomeAreInterrupted() throws Exception {
    var inside = new AtomicInteger();
    List<Future<?>> calls = new ArrayList<>();
    for (int i = 0; i < 150; i++) {
      calls.add(
          threads.submit(
              () ->
                  key.waitFor(HOUR)
                      .acquire(
                          owner -> {
                            same(1, inside.incrementAndGet());
                            Threads.pause(Timing.MILLISECOND);
                            inside.decrementAndGet();
                          })));
    }
    for (int i = 0; i < calls.size(); i += 2) {
      calls.get(i).get(60, TimeUnit.SECONDS);
      calls.get(i + 1).cancel(true); // about when it wins
    }
    until(() -> sql("SELECT count(*) FROM fence.fence_candidates").equals("0"));
  }

  void testAnInterruptEndsAWaitButNotARelease() throws Exception {
    threads
        .submit(
            () -> {
              fails(
                  FenceException.class,
                  "is not done, because its thread is interrupted",
                  () -> key.once(1, owner -> Thread.currentThread().interrupt()));
              var error =
                  fails(FenceException.class, "interrupted", () -> key.acquire(owner -> {}));
              same(true, error.getCause() instanceof InterruptedException && Thread.interrupted());
            })
        .get();
    same(true, key.once(1, owner -> same(2L, owner.epoch())));
  }

  void testAJobDoesNotWaitForItsCaller() {
    key.acquire(
        owner -> {
          Exception busy =
              fails(
                  Contended.class,
                  ":" + ProcessHandle.current().pid(),
                  () -> key.waitFor(HOUR).once(1, job -> {}));
          same(true, ((Contended) busy).isHeldByCaller());
          same(false, ((Contended) busy).isFailoverWait());
        });
  }

  void testEachSkipIsLoggedWithItsReason() {
    key.once(9, owner -> {});
    key.once(HOUR, owner -> {});
    key.once(9, owner -> {});
    key.once(8, owner -> {});
    key.once(HOUR, owner -> {});
    key.acquire(owner -> key.once(9, job -> {}));
    same(
        List.of(
            "INFO tick 9 of \"app/k\", because it is done",
            "WARNING tick 8 of \"app/k\", because the later tick 9 is done",
            "INFO the run of \"app/k\", because it last ran less than 3600.0 s ago",
            "WARNING tick 9 of \"app/k\", because it is done; the caller itself holds the key"),
        log.stream()
            .filter(line -> line.contains("skipped"))
            .map(line -> line.replaceAll(" .* skipped", ""))
            .toList());
  }

  void testADateIsItsMidnightInUtcInEveryTimeZone() throws Exception {
    TimeZone before = TimeZone.getDefault();
    TimeZone.setDefault(TimeZone.getTimeZone("Pacific/Kiritimati"));
    try {
      String vectors = Files.readString(Path.of(System.getProperty("ticks")));
      for (var date :
          JsonParser.parseString(vectors).getAsJsonObject().getAsJsonObject("dates").entrySet()) {
        Key daily = fence.key("app", date.getKey());
        same(true, daily.once(LocalDate.parse(date.getKey()), owner -> {}));
        same(false, daily.once(date.getValue().getAsLong(), owner -> {}));
      }
      same(List.of(true, 0L), List.of(logged("it is done") > 0, logged("later tick")));
    } finally {
      TimeZone.setDefault(before);
    }
  }

  void testALeaderIsStuckWhileItsWorkOutlastsTheLoss() throws Exception {
    var hangs = new CompletableFuture<Boolean>();
    var terms = new AtomicInteger();
    try (var brief = new Fence(this::connect, SHORT, null)) {
      Leader leader =
          brief
              .key("app", "k")
              .leader(
                  owner -> {
                    terms.incrementAndGet();
                    hangs.join(); // This ignores the interrupt.
                  });
      until(() -> terms.get() == 1);
      same(false, leader.isStuck());
      sql("SELECT fence.fence_depose('app', 'k')");
      until(() -> logged("stuck: ") > 0);
      same(List.of(true, 1), List.of(leader.isStuck(), terms.get()));
      hangs.complete(true);
      until(() -> terms.get() > 1);
      same(false, leader.isStuck());
    }
  }

  void testCloseEndsWaitsAndLetsWorkFinishAndLeavesNothing() throws Exception {
    Leader leader = fence.key("app", "led").leader(owner -> Thread.sleep(HOUR.toMillis()));
    until(leader::isLeader);
    List<Future<?>> closing = new ArrayList<>();
    same(
        true,
        key.once(
            1,
            owner -> {
              Future<?> waiter = threads.submit(() -> key.waitFor(HOUR).acquire(other -> {}));
              until(() -> sql("SELECT max(position) FROM fence.fence_candidates").equals("1"));
              closing.add(threads.submit(fence::close));
              fails(ExecutionException.class, "Fence is closed", waiter::get);
              until(() -> !leader.isLeader());
              fails(
                  TimeoutException.class, "", () -> closing.get(0).get(300, TimeUnit.MILLISECONDS));
            }));
    closing.get(0).get(60, TimeUnit.SECONDS);

    fails(Unavailable.class, "closed", () -> key.acquire(owner -> {}));
    fails(Unavailable.class, "closed", () -> key.leader(owner -> {}));
    until(
        () ->
            logged("not-released") > 0
                || sql("SELECT count(*) FROM fence.fence_candidates").equals("0"));
    until(
        () ->
            sql("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND"
                    + " application_name ~ 'JDBC'")
                .equals("1"));
    until(
        () ->
            Thread.getAllStackTraces().keySet().stream()
                .noneMatch(thread -> thread.getName().startsWith("fence-")));
  }

  void testCloseTakesTheKeyFromWorkAfterOneLease() throws Exception {
    // The key must stay renewed until close() takes it. This lease outlasts a pause of 4 s.
    Duration lease = Duration.ofSeconds(12);
    var closing = new Fence(this::connect, lease, null);
    try (Key.Entry entry = closing.key("app", "k").enter(Duration.ZERO).orElseThrow()) {
      long began = System.nanoTime();
      threads.submit(closing::close).get();
      long overrun = System.nanoTime() - began - lease.toNanos();
      same(true, overrun >= 0);
      same(true, entry.owner().loss().orElseThrow().getMessage().contains("close()"));
      if (overrun < Timing.RELEASE_DEADLINE) { // After that, close() may give up the release.
        same("0", sql("SELECT count(*) FROM fence.fence_leases"));
      }
    }
  }

  void testALeaderOutlastsFinalErrorsAndKeepsItsKeyAfterItsWork() throws Exception {
    var logins = new AtomicInteger();
    var terms = new AtomicInteger();
    Fence.Connector connector =
        () -> logins.getAndIncrement() == 0 ? DriverManager.getConnection("jdbc:none") : connect();
    try (var brief = new Fence(connector, SHORT, null)) {
      Leader leader =
          brief
              .key("app", "k")
              .maxStall(SHORT)
              .leader(
                  owner -> {
                    if (terms.incrementAndGet() == 1) {
                      throw new AssertionError("a bug");
                    }
                  });
      until(
          () ->
              sql("SELECT count(*) FROM fence.fence_candidates WHERE position = 0 AND since < now()"
                      + " - interval '4.5 s'")
                  .equals("1"));
      same(
          List.of(1L, 1L, 0L),
          List.of(
              logged("work-failed.*No suitable driver"),
              logged("work-failed.*a bug"),
              logged("stalled")));
      leader.close();
      same(OptionalLong.empty(), leader.epoch());
    }
  }

  void testALossAndCloseInterruptALeader() throws Exception {
    var owners = new LinkedBlockingQueue<Owner>();
    var interrupts = new AtomicInteger();
    Leader leader =
        key.leader(
            owner -> {
              owners.add(owner);
              fails(InterruptedException.class, "", () -> Thread.sleep(HOUR.toMillis()));
              interrupts.incrementAndGet();
            });
    until(() -> !owners.isEmpty());
    Owner first = owners.remove();
    sql("SELECT fence.fence_depose('app', 'k')");
    same("ZF003", first.lease().verify().code());
    until(() -> !owners.isEmpty());
    same(OptionalLong.of(2), leader.epoch());
    leader.close();
    same(2, interrupts.get());
    key.waitFor(HOUR).acquire(owner -> same(3L, owner.epoch()));
  }

  void testMaxStallIsAtLeastALease() {
    key.maxStall(Duration.ZERO).acquire(owner -> same(true, owner.lease().deservesRenewal()));
  }

  void testNoTracerSeesTheWriter() throws Exception {
    try (var traced = new Fence(() -> trace(Connection.class, connect()), SHORT, null)) {
      var writers = new CopyOnWriteArrayList<String>();
      Leader leader =
          traced.key("app", "\"k\\\n'").leader(owner -> writers.add(owner.lease().writer.text));
      until(() -> logged("fence_renew_many") > 0 && leader.isLeader() && !writers.isEmpty());
      leader.close();
      until(() -> logged("fence_release.*'app'") > 0);
      for (String writer : writers) {
        same(
            0L,
            logged(
                writer + "|" + HexFormat.of().formatHex(writer.getBytes(StandardCharsets.UTF_8))));
      }
      same(0L, logged("ZF0|22P02"));
    }
  }

  void testAttemptsToConnectThatHangAreSpacedButNotCapped() throws Exception {
    var starts = new CopyOnWriteArrayList<Long>();
    var end = new CompletableFuture<Connection>();
    Fence.Connector connector =
        () -> starts.add(System.nanoTime()) && starts.size() <= 3 ? end.join() : connect();
    try (var brief = new Fence(connector, SHORT, null)) {
      until(brief.key("app", "k").leader(owner -> {})::isLeader);
      same(true, starts.get(3) - starts.get(2) >= 7 * Timing.SECOND); // 6 s at most without it
      same(1L, logged(" outage: .*connectTimeout"));
    } finally {
      end.complete(connect());
    }
    until(end.get()::isClosed);
  }

  void testTheClockCountsASleepButNotASettingOfTheTime() {
    var wallTime = new AtomicLong();
    var uptime = new AtomicLong();
    var clock = new Clock(wallTime::get, uptime::get);
    wallTime.addAndGet(HOUR.toNanos());
    same(true, clock.read() < HOUR.toNanos());
    wallTime.addAndGet(HOUR.toNanos());
    uptime.addAndGet(HOUR.toNanos());
    same(true, clock.read() >= HOUR.toNanos());
    wallTime.set(0);
    same(true, clock.read() >= HOUR.toNanos());
  }

  void testBadArgumentsAreNamed() {
    var bad = IllegalArgumentException.class;
    fails(bad, "lease", () -> new Fence(this::connect, Duration.ofMillis(30), null).close());
    fails(bad, "label", () -> new Fence(this::connect, HOUR, "é".repeat(128)).close());
    fails(bad, "maxConnections", () -> new Fence(this::connect, HOUR, null, 2).close());
    fails(bad, "namespace", () -> fence.key("", "k"));
    fails(bad, "key", () -> fence.key("app", "\0"));
    fails(bad, "key", () -> fence.key("app", "😀".substring(1)));
    fails(bad, "waitFor", () -> key.waitFor(HOUR.negated()));
    fails(bad, "maxHold", () -> key.maxHold(Duration.ZERO));
    fails(bad, "minInterval", () -> key.once(Duration.ZERO, owner -> {}));
    same(false, fence.session.dialer.hasConnected());
  }

  void installWhereFenceIsMissing() throws SQLException {
    installAfter("Fence is not installed in this database; check the database's name");
  }

  void installWhereFenceIsTooOld() throws SQLException {
    installAfter("Fence in this database is older than 0.4.0");
  }

  private void installAfter(String refusal) throws SQLException {
    fails(FenceException.class, refusal, () -> key.acquire(owner -> {}));
    try (Connection connection = connect()) {
      Fence.install(connection);
    }
    same(true, key.once(1, owner -> {}));
  }

  /** Logs what a tracer can print: each call's arguments, and the driver's statement. */
  private <T> T trace(Class<T> type, T target) {
    return type.cast(
        Proxy.newProxyInstance(
            LeaseCases.class.getClassLoader(),
            new Class<?>[] {type},
            (proxy, method, arguments) -> {
              log.add(target + Arrays.deepToString(arguments));
              try {
                Object result = method.invoke(target, arguments);
                return method.getName().equals("prepareStatement")
                    ? trace(PreparedStatement.class, (PreparedStatement) result)
                    : result;
              } catch (InvocationTargetException e) {
                throw e.getCause();
              }
            }));
  }

  private Connection connect() throws SQLException {
    return DriverManager.getConnection(url);
  }

  private String sql(String query) throws SQLException {
    try (Connection connection = connect();
        ResultSet rows = connection.createStatement().executeQuery(query)) {
      rows.next();
      return String.valueOf(rows.getString(1));
    }
  }

  private long logged(String pattern) {
    return log.stream().filter(Pattern.compile(pattern).asPredicate()).count();
  }

  private static void same(Object expected, Object found) {
    if (!expected.equals(found)) {
      throw new AssertionError("expected " + expected + ", but found " + found);
    }
  }

  private static Exception fails(Class<?> type, String words, Fence.Action<Exception> action) {
    try {
      action.run();
    } catch (Exception e) {
      same(type, e.toString().contains(words) ? e.getClass() : e);
      return e;
    }
    throw new AssertionError("expected " + type);
  }

  private static void until(Callable<Boolean> condition) throws Exception {
    long began = System.nanoTime();
    while (!condition.call()) {
      same(true, System.nanoTime() - began < 90 * Timing.SECOND);
      Thread.sleep(100);
    }
  }

  @Override
  public void publish(LogRecord event) {
    log.add(event.getLevel() + " " + event.getMessage());
  }

  @Override
  public void flush() {}

  @Override
  public void close() {}
}

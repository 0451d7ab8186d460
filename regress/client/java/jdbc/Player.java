package fencedb;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import com.zaxxer.hikari.HikariDataSource;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.jspecify.annotations.NullUnmarked;
import org.postgresql.ds.PGSimpleDataSource;

/** Takes the orders of Players in stage.py, and has what the cases and the traps share. */
@NullUnmarked
class Player {
  private static final BufferedReader INPUT =
      new BufferedReader(new InputStreamReader(System.in, UTF_8));

  // This field keeps the logger alive, with its filter.
  private static final Logger LOGGER = Logger.getLogger("fencedb");

  final JsonObject order;
  final Deque<AutoCloseable> opened = new ArrayDeque<>();
  final Fence fence;
  final DataSource source;
  private final List<LogRecord> log = new CopyOnWriteArrayList<>();
  private Connection aside;

  Player(JsonObject order) {
    this.order = order;
    LOGGER.setFilter(log::add);
    fence = fence(Duration.ofMinutes(5));
    source = source("");
  }

  public static void main(String[] arguments) throws Exception {
    // A ping of an idle connection would count as a round trip.
    System.setProperty("com.zaxxer.hikari.aliveBypassWindowMs", "3600000");
    for (JsonElement next = JsonParser.parseString(INPUT.readLine()); ; ) {
      String fault = "";
      try {
        play(next.getAsJsonObject());
      } catch (Throwable e) {
        fault = trace(e);
      }
      next = ask("ended", fault);
    }
  }

  private static void play(JsonObject order) throws Exception {
    String call = order.get("call").getAsString();
    Player player =
        switch (call) {
          case "steps" -> new Cases(order);
          case "everyMethod" -> new EveryMethod(order);
          default ->
              Stream.of(JobTraps.class.getDeclaredMethods())
                      .anyMatch(one -> one.getName().equals(call))
                  ? new JobTraps(order)
                  : new Traps(order);
        };
    player.getClass().getDeclaredMethod(call).invoke(player);
    same(true, Fence.current().isEmpty());
    ask("assert_no_open_transaction");
    for (AutoCloseable one : player.opened) {
      one.close();
    }
  }

  static JsonElement ask(String... words) throws IOException {
    System.out.println("> " + new Gson().toJson(words));
    return JsonParser.parseString(INPUT.readLine());
  }

  final <T extends AutoCloseable> T closing(T resource) {
    opened.push(resource);
    return resource;
  }

  final Fence fence(Duration lease) {
    String url = order.get("ownUrl").getAsString();
    return closing(new Fence(() -> DriverManager.getConnection(url), lease, "player"));
  }

  final DataSource pool(String mode) {
    String url = order.get("url").getAsString() + "&" + mode;
    if (order.get("pool").getAsString().equals("hikari")) {
      HikariDataSource pool = closing(new HikariDataSource());
      pool.setJdbcUrl(url);
      pool.setMaximumPoolSize(1); // so that a connection which is left in a bad state is noticed
      return pool;
    }
    PGSimpleDataSource plain = new PGSimpleDataSource();
    plain.setUrl(url);
    return plain;
  }

  final DataSource source(String mode) {
    return Fence.followOwner(pool(mode));
  }

  final Lease lease(String key) {
    return Objects.requireNonNull(
        CurrentBlock.held(fence.session, new Name("app", key)), "the key is not held");
  }

  /** Releases the key without telling its owner. A depose would evict the open transaction. */
  final void revoke(String key) throws SQLException {
    if (aside == null) {
      aside = closing(DriverManager.getConnection(order.get("ownUrl").getAsString()));
    }
    try (var release =
        aside.prepareStatement("SELECT fence.fence_release(" + Lease.ARGUMENTS + ")")) {
      lease(key).bind(release, 1);
      release.execute();
    }
  }

  /** How many of the warnings since the start of this case contain the text. */
  final long warnings(String text) {
    return log.stream()
        .filter(one -> one.getLevel().equals(Level.WARNING) && one.getMessage().contains(text))
        .count();
  }

  /** The first value, if there is one. */
  static String sql(Connection connection, String text) throws SQLException {
    try (Statement statement = connection.createStatement()) {
      boolean hasRow = statement.execute(text) && statement.getResultSet().next();
      return hasRow ? statement.getResultSet().getString(1) : "";
    }
  }

  /** Its failure is an Error, which no block replaces by a refusal. */
  static void same(Object wanted, Object found) {
    if (!Objects.equals(wanted, found)) {
      throw new AssertionError("wanted " + wanted + ", found " + found);
    }
  }

  /** Takes an error as cases.txt names it. */
  static Exception fails(String wanted, Fence.Action<Exception> action) {
    try {
      action.run();
    } catch (Exception e) {
      if (wordsFor(e).contains(wanted)) {
        return e;
      }
      throw new AssertionError("wanted " + wanted, e);
    }
    throw new AssertionError("wanted " + wanted + ", but nothing was thrown");
  }

  static List<String> wordsFor(Throwable error) {
    String message = String.valueOf(error.getMessage());
    List<String> words = new ArrayList<>(List.of("error", message));
    if (error instanceof SQLException database) {
      words.add(database.getSQLState());
    }
    if ((error instanceof SQLException ? error.getCause() : error)
        instanceof FenceException.Refused) {
      words.add("refused");
    }
    if (message.contains("is not done")) {
      words.add("not_done");
    }
    if (message.contains("the transaction was rolled back")) {
      words.add("rolled_back");
    }
    return words;
  }

  static String trace(Throwable error) {
    StringWriter text = new StringWriter();
    error.printStackTrace(new PrintWriter(text));
    return text.toString();
  }
}

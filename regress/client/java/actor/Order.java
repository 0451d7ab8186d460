package fencedb;

import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.NullUnmarked;

/** One line of the actor's input. Its words are those after the verb. */
@NullUnmarked
record Order(String id, String verb, List<String> words, CompletableFuture<Boolean> go) {
  private static final PrintStream OUT = new PrintStream(System.out, true, StandardCharsets.UTF_8);

  static Order of(String line) {
    List<String> all = List.of(line.strip().split(" +", -1));
    return new Order(all.get(0), all.get(1), all.subList(2, all.size()), new CompletableFuture<>());
  }

  static void say(String line) {
    OUT.print(line + "\n");
  }

  static Duration time(String millis) {
    return millis.matches("\\d+")
        ? Duration.ofMillis(Long.parseLong(millis))
        : ChronoUnit.FOREVER.getDuration();
  }

  String word(int index) {
    return index < words.size() ? words.get(index) : "-";
  }

  void tell(String text) {
    say(id + " " + text);
  }

  /** Ignores interrupts. */
  void pause() {
    tell("paused");
    go.join();
  }

  void runSlowStatement(Database.Borrowed connection) throws SQLException {
    tell("paused");
    connection.execute("SELECT pg_sleep(600)");
  }

  void fail(Throwable thrown) {
    // The application's own statements throw the driver's errors, which Fence's table sorts.
    FenceException error =
        Errors.causes(thrown)
            .filter(FenceException.class::isInstance)
            .map(FenceException.class::cast)
            .findFirst()
            .orElseGet(() -> Errors.translate(thrown));
    String kind =
        switch (error.getClass().getSimpleName()) {
          case "Refused" ->
              Errors.causes(thrown).anyMatch(error::equals) ? "refused" : "unnoticed_refusal";
          case "Contended" -> "contended";
          case "Unavailable" -> "connection_lost";
          default ->
              switch (Objects.toString(error.code(), "")) {
                case "08007" -> "unknown_outcome";
                case "3F000", "42883" -> "setup";
                default -> error.getCause() instanceof InterruptedException ? "cancelled" : "other";
              };
        };
    tell(
        "error "
            + kind
            + " "
            + Objects.toString(error.code(), "-")
            + " "
            + Text.escaped(error.getMessage()));
  }
}

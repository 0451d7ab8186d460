package fencedb;

import fencedb.Database.Borrowed;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.Map;
import org.jspecify.annotations.NullUnmarked;

/** The steps of one order {@code job}. */
@NullUnmarked
final class Steps {
  private final Database database;
  private final Order order;
  private final Deque<String> steps;
  private final Map<String, Borrowed> connections = new HashMap<>();
  private final Map<String, Savepoint> savepoints = new HashMap<>();
  private Owner owner;

  Steps(Database database, Order order) {
    this.database = database;
    this.order = order;
    steps = new ArrayDeque<>(order.words().subList(4, order.words().size()));
  }

  void run(Owner owner) {
    this.owner = owner;
    takeUntil("end");
  }

  void afterJob() {
    if (owner != null) {
      takeUntil("end");
    }
    connections.values().forEach(one -> Dialer.close(one.hooked()));
  }

  private void takeUntil(String last) {
    for (String step = steps.poll(); step != null && !step.equals(last); step = steps.poll()) {
      if (step.equals("throw") || step.equals("fail")) {
        throw new IllegalStateException("thrown");
      }
      try {
        take(step);
      } catch (Exception e) {
        Order.say("the step " + step + " has failed: " + Errors.describe(e));
      }
    }
  }

  private void take(String step) throws Exception {
    switch (step) {
      case "pause" -> order.pause();
      case "]" -> {} // after a failure
      case "own[" ->
          database.transaction(
              own -> {
                connections.put("o", own);
                try {
                  takeUntil("]");
                } finally {
                  connections.remove("o");
                }
              });
      case "own-open" -> {
        take("begin", "o");
        take("insert", "o");
      }
      default -> take(step.split(":", 2)[0], step.split(":", 2)[1]);
    }
  }

  private void take(String verb, String name) throws SQLException {
    if (!connections.containsKey(name)) {
      connections.put(name, database.borrow());
    }
    Borrowed one = connections.get(name);
    Connection connection = one.hooked();
    switch (verb) {
      case "begin" -> connection.setAutoCommit(false);
      case "commit" -> {
        connection.commit();
        connection.setAutoCommit(true);
      }
      case "rollback" -> {
        connection.rollback();
        connection.setAutoCommit(true);
      }
      case "restart" -> one.restart();
      case "savepoint" -> savepoints.put(name, connection.setSavepoint());
      case "undo" -> connection.rollback(savepoints.get(name));
      case "assert" -> {} // The hook does that.
      case "finish" -> owner.finish(connection);
      case "insert" -> one.insert(owner, order.word(1));
      case "spoil" -> one.execute("SELECT 1 / 0");
      case "slow" -> order.runSlowStatement(one);
      default -> throw new AssertionError(verb);
    }
  }
}

package fencedb;

import static java.util.stream.Collectors.joining;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Statements of the hook that travel together on the application's connection. */
final class RoundTrip {
  interface Parameters {
    /** Returns the index of the next statement's first parameter. */
    int bind(PreparedStatement statement, int first) throws SQLException;
  }

  interface Answer {
    /** Takes the first value of the statement's row, or null if there is no row. */
    void accept(@Nullable String value);
  }

  private record Request(String sql, Parameters parameters, Answer answer) {}

  static final Parameters NO_PARAMETERS = (statement, first) -> first;

  private final List<Request> requests = new ArrayList<>();

  static Parameters text(String value) {
    return (statement, first) -> {
      statement.setString(first, value);
      return first + 1;
    };
  }

  void add(String sql, Parameters parameters, Answer answer) {
    requests.add(new Request(sql, parameters, answer));
  }

  /** Passes the answers on only if every statement has succeeded. */
  void send(Connection connection) throws SQLException {
    if (requests.isEmpty()) {
      return;
    }
    String sql = requests.stream().map(Request::sql).collect(joining(";"));
    try (PreparedStatement statement = connection.prepareStatement(sql)) {
      // The connection's defaults would open cursors, or cancel a COMMIT.
      statement.setFetchSize(0);
      statement.setQueryTimeout(0);
      int next = 1;
      for (Request request : requests) {
        next = request.parameters.bind(statement, next);
      }
      statement.execute();
      SqlErrors.requireConfirmed(statement.getWarnings());
      for (Request request : requests) {
        ResultSet rows = statement.getResultSet();
        request.answer.accept(rows != null && rows.next() ? rows.getString(1) : null);
        statement.getMoreResults();
      }
    }
  }
}

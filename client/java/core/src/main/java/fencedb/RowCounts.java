package fencedb;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Tells whether an execution has changed rows. JDBC does not pass on the server's command tags. */
final class RowCounts {
  private RowCounts() {}

  /**
   * Returns true only if an INSERT, UPDATE, DELETE or MERGE is known to have found a row. This
   * sends nothing, and leaves every result where the application expects it.
   *
   * @param returned what the statement's method has returned
   */
  static boolean hasChangedRows(Control control, Statement statement, @Nullable Object returned) {
    List<Boolean> isChange = control.isChange();
    if (returned == null || !isChange.contains(true)) {
      return false;
    }
    try {
      List<?> results = results(statement, returned, isChange.size());
      for (int i = 0; i < results.size() && results.size() == isChange.size(); i++) {
        if (isChange.get(i) && hasRows(results.get(i))) {
          return true;
        }
      }
      return false;
    } catch (SQLException e) {
      return false; // The statement has succeeded, so this error must not reach the application.
    }
  }

  /** Returns a count or a result set for each statement. */
  private static List<?> results(Statement statement, Object returned, int statements)
      throws SQLException {
    if (returned instanceof int[] counts) {
      return Arrays.stream(counts).boxed().toList();
    } else if (returned instanceof long[] counts) {
      return Arrays.stream(counts).boxed().toList();
    } else if (statements > 1) {
      return PgjdbcAdapter.results(statement);
    } else if (returned instanceof Boolean isResultSet) {
      return List.of(isResultSet ? statement.getResultSet() : statement.getUpdateCount());
    }
    return List.of(returned);
  }

  private static boolean hasRows(Object result) throws SQLException {
    // For a batch that it has rewritten, pgjdbc gives SUCCESS_NO_INFO only if it has found rows.
    return result instanceof Number count
        ? count.longValue() > 0 || count.longValue() == Statement.SUCCESS_NO_INFO
        : result instanceof ResultSet rows && rows.isBeforeFirst();
  }
}

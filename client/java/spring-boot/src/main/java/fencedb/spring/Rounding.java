package fencedb.spring;

import java.math.BigDecimal;
import java.math.RoundingMode;
import java.sql.Connection;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.sql.Timestamp;
import java.sql.Types;
import java.time.Duration;
import java.time.temporal.ChronoField;
import java.time.temporal.Temporal;
import java.util.ArrayList;
import java.util.Date;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.stream.IntStream;
import org.hibernate.engine.spi.TypedValue;
import org.hibernate.metamodel.mapping.ModelPart;
import org.springframework.jdbc.UncategorizedSQLException;

/**
 * Tells the database's rounding of a saved value from somebody's change. The database is asked for
 * the columns' types, because a mapping need not state them.
 */
final class Rounding {
  /** Whether a column keeps a number's decimals, and how many digits it keeps of a second. */
  private record Column(boolean keepsDecimals, int digitsOfSecond) {}

  private final Connection connection;
  private final Map<String, Map<String, Column>> tables = new HashMap<>();

  Rounding(Connection connection) {
    this.connection = connection;
  }

  /** Whether the second state is the first, or what a part's columns may make of it. */
  boolean isStoredAs(ModelPart part, Object saved, Object stored) {
    if (saved.equals(stored)) {
      return true;
    } else if (saved instanceof List<?> one && stored instanceof List<?> other) {
      return one.size() == other.size()
          && IntStream.range(0, one.size())
              .allMatch(i -> isStoredAs(part, one.get(i), other.get(i)));
    } else if (saved instanceof Map<?, ?> one && stored instanceof Map<?, ?> other) {
      return one.size() == other.size()
          && one.entrySet().stream().allMatch(count -> isStoredIn(part, count, other));
    }
    return saved instanceof TypedValue one
        && stored instanceof TypedValue other
        && isRounded(part, comparable(one.getValue()), comparable(other.getValue()));
  }

  private boolean isStoredIn(ModelPart part, Map.Entry<?, ?> count, Map<?, ?> stored) {
    return stored.entrySet().contains(count)
        || stored.entrySet().stream()
            .filter(other -> other.getValue().equals(count.getValue()))
            .anyMatch(other -> isStoredAs(part, count.getKey(), other.getKey()));
  }

  private static Object comparable(Object value) {
    return value instanceof Timestamp || value.getClass() == Date.class
        ? ((Date) value).toInstant()
        : value;
  }

  /** An embedded object is judged by its most exact column, so that no change is missed. */
  private boolean isRounded(ModelPart part, Object saved, Object stored) {
    if (saved instanceof BigDecimal one && stored instanceof BigDecimal other) {
      return one.setScale(other.scale(), RoundingMode.HALF_UP).compareTo(other) == 0
          && columns(part).stream().noneMatch(Column::keepsDecimals);
    } else if (saved instanceof Temporal one
        && stored instanceof Temporal other
        && other.isSupported(ChronoField.NANO_OF_SECOND)) {
      long unit = 1;
      while (unit < 1_000_000_000 && other.get(ChronoField.NANO_OF_SECOND) % (unit * 10) == 0) {
        unit *= 10;
      }
      Duration gap = Duration.between(one, other).abs();
      return gap.compareTo(Duration.ofNanos(unit)) < 0
          && columns(part).stream()
              .allMatch(column -> gap.toNanos() < Math.pow(10, 9 - column.digitsOfSecond));
    }
    return false;
  }

  private List<Column> columns(ModelPart part) {
    List<Column> columns = new ArrayList<>();
    part.forEachSelectable(
        (_, selectable) -> {
          var table =
              tables.computeIfAbsent(selectable.getContainingTableExpression(), this::describe);
          Column column = table.get(selectable.getSelectionExpression().replace("\"", ""));
          if (column != null) {
            columns.add(column);
          }
        });
    return columns;
  }

  /** The query is only described, so it needs no privilege on the columns that are not mapped. */
  private Map<String, Column> describe(String table) {
    String query = "SELECT * FROM " + table + " t WHERE 1 = 0";
    try (var statement = connection.prepareStatement(query)) {
      ResultSetMetaData result = Objects.requireNonNull(statement.getMetaData());
      Map<String, Column> columns = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
      for (int i = 1; i <= result.getColumnCount(); i++) {
        columns.put(
            result.getColumnLabel(i),
            switch (result.getColumnType(i)) {
              case Types.NUMERIC -> new Column(result.getPrecision(i) == 0, 0);
              case Types.REAL, Types.DOUBLE -> new Column(true, 0);
              case Types.TIME, Types.TIMESTAMP -> new Column(false, result.getScale(i));
              default -> new Column(false, 0);
            });
      }
      return columns;
    } catch (SQLException e) {
      throw new UncategorizedSQLException("asking for the types of columns", query, e);
    }
  }
}

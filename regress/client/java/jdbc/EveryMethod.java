package fencedb;

import com.google.gson.JsonObject;
import com.zaxxer.hikari.HikariDataSource;
import com.zaxxer.hikari.SQLExceptionOverride;
import java.io.ByteArrayInputStream;
import java.io.StringReader;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.Array;
import java.sql.Blob;
import java.sql.CallableStatement;
import java.sql.Clob;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Types;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.Executor;
import java.util.logging.Level;
import java.util.logging.Logger;
import javax.sql.DataSource;
import javax.sql.rowset.serial.SerialBlob;
import javax.sql.rowset.serial.SerialClob;
import org.jspecify.annotations.NullUnmarked;

/**
 * Calls every method of every interface that a DataSource leads to, on the real driver. For an
 * owner that must be refused, none may send anything, unless it is known to be harmless. For
 * anyone, none may hand out an unwrapped object that leads to a connection.
 */
@NullUnmarked
final class EveryMethod extends Player {
  /** These read the catalog or a large object, change a setting, or roll back. */
  private static final String HARMLESS =
      String.join(
          "|",
          "DataSource.getConnection",
          "(Database|ResultSet|Parameter)MetaData.*",
          "(Prepared|Callable)Statement.(get(Parameter)?MetaData|setNull)",
          "Connection.(close|rollback|releaseSavepoint|isValid|createArrayOf|getCatalog)",
          "Connection.([gs]etSchema|setClientInfo|getTransactionIsolation)",
          "[BC]lob.(get.*|length|position|free)",
          "Array.get.*");

  /** So that no method passes only because its arguments here give it nothing to do. */
  private static final String WRITING =
      ".*\\.(execute.*|(insert|update|delete)Row|commit|setSavepoint|setAutoCommit)"
          + "|[BC]lob.(set.*|truncate)|(Connection|.*Statement|ResultSet).unwrap";

  private static final String NOT_IN_PGJDBC =
      "ConnectionBuilder|ShardingKey.*|NClob|Ref|RowId|Struct";
  private static final List<String> COLUMNS = List.of("large", "list", "rows");
  private static final int[] TYPES = {Types.BIGINT, Types.ARRAY, Types.REF_CURSOR};

  private final Logger wire = Logger.getLogger("org.postgresql.core.v3.QueryExecutorImpl");
  private final Set<String> faults = new TreeSet<>();
  private final Set<String> senders = new TreeSet<>();
  private Connection db;
  private boolean hasSent;

  EveryMethod(JsonObject order) {
    super(order);
  }

  void everyMethod() throws Exception {
    setUp();
    List<CurrentBlock> ended = new ArrayList<>();
    fence.key("app", "a").acquire(owner -> ended.addAll(CurrentBlock.all()));
    for (Class<?> type : sorted(reachable(DataSource.class, new HashSet<>()))) {
      if (type.getSimpleName().matches(NOT_IN_PGJDBC)) {
        continue;
      }
      System.out.println(type); // the test limits its wait for each line
      for (Method method : sorted(List.of(type.getMethods()))) {
        int columns = method.getName().matches("getObject|getArray") ? COLUMNS.size() : 1;
        for (int column = 1; column <= columns; column++) {
          if (call(type, method, column, ended) && !method.getReturnType().isPrimitive()) {
            call(type, method, column, List.of());
          }
        }
      }
    }
    db.close();
    same(Set.of(), faults);
    same(true, senders.containsAll(List.of("Statement.executeQuery", "Blob.length")));
  }

  private void setUp() throws SQLException {
    if (source.isWrapperFor(HikariDataSource.class)) {
      // Otherwise each method that pgjdbc lacks would cost a new connection.
      source
          .unwrap(HikariDataSource.class)
          .setExceptionOverride(
              new SQLExceptionOverride() {
                @java.lang.Override
                public Override adjudicate(SQLException e) {
                  return "0A000".equals(e.getSQLState())
                      ? Override.DO_NOT_EVICT
                      : Override.CONTINUE_EVICT;
                }
              });
    }
    db = source.getConnection();
    sql(db, "SELECT add_note(1), lo_from_bytea(4711, 'abc')");
    sql(
        db,
        "CREATE FUNCTION public.sample(OUT large oid, OUT list int[], OUT rows refcursor) LANGUAGE"
            + " plpgsql AS 'BEGIN large := 4711; list := ARRAY[1]; OPEN rows FOR SELECT 1; END'");
    Thread caller = Thread.currentThread();
    wire.setLevel(Level.FINEST);
    wire.setFilter(
        line -> {
          if (caller.equals(Thread.currentThread()) && line.getMessage().contains("FE=>")) {
            hasSent = true;
          }
          return false;
        });
  }

  /** What a call sends depends on what the driver has cached before. */
  private static <T> List<T> sorted(Collection<T> all) {
    return all.stream().sorted(Comparator.comparing(String::valueOf)).toList();
  }

  private static Set<Class<?>> reachable(Class<?> type, Set<Class<?>> found) {
    if (type.isInterface() && type.getPackageName().endsWith(".sql") && found.add(type)) {
      for (Method method : type.getMethods()) {
        reachable(method.getReturnType(), found);
      }
    }
    return found;
  }

  /** Returns whether the call was refused. */
  private boolean call(Class<?> type, Method method, int column, List<CurrentBlock> blocks)
      throws Exception {
    String name = type.getSimpleName() + "." + method.getName();
    Object target = sample(type, method);
    List<Object> arguments = new ArrayList<>();
    for (Class<?> parameter : method.getParameterTypes()) {
      arguments.add(argument(parameter, name, column));
    }
    boolean isRefused = false;
    hasSent = false;
    try {
      Object result = CurrentBlock.within(blocks, () -> method.invoke(target, arguments.toArray()));
      if (result != null && !name.endsWith(".unwrap") && escapes(result, method.getReturnType())) {
        faults.add(name + " hands out " + result.getClass());
      }
      if (result instanceof Connection connection && type == DataSource.class) {
        connection.close();
      }
    } catch (InvocationTargetException e) {
      isRefused = wordsFor(e.getCause()).contains("refused");
    }
    if (hasSent) {
      senders.add(name);
    }
    if (!blocks.isEmpty()
        && !isRefused
        && (name.matches(WRITING) || (hasSent && !name.matches(HARMLESS)))) {
      faults.add(name + " is not noticed");
    }
    if (type == Connection.class || type == DataSource.class) {
      SqlErrors.attempt(db::close);
      db = source.getConnection();
    } else {
      db.rollback();
    }
    return isRefused;
  }

  private static boolean escapes(Object result, Class<?> declared) {
    if (result instanceof Proxy && Proxy.getInvocationHandler(result) instanceof JdbcProxy) {
      return false;
    }
    return reachable(declared, new HashSet<>()).contains(Connection.class)
        || declared.getSimpleName().matches(NOT_IN_PGJDBC)
        || result instanceof ResultSet
        || result instanceof Array
        || result instanceof Blob
        || result instanceof Clob;
  }

  /** An object from before the block, in an open transaction. */
  private Object sample(Class<?> type, Method method) throws SQLException {
    db.setAutoCommit(false);
    PreparedStatement query =
        db.prepareStatement("SELECT s.* FROM sample() AS s, generate_series(?, 3)");
    query.setFetchSize(1);
    query.setInt(1, 1);
    ResultSet rows = query.executeQuery();
    rows.next();
    return switch (type.getSimpleName()) {
      case "DataSource" -> {
        db.close();
        yield source;
      }
      case "Connection" -> db;
      case "Statement" -> db.createStatement();
      case "PreparedStatement" -> query;
      case "CallableStatement" -> called();
      case "ResultSet" -> method.getName().matches("update.*|.*Row.*") ? updatable() : rows;
      case "DatabaseMetaData" -> db.getMetaData();
      case "ResultSetMetaData" -> rows.getMetaData();
      case "ParameterMetaData" -> query.getParameterMetaData();
      case "Savepoint" -> db.setSavepoint();
      case "Blob" -> rows.getBlob(1);
      case "Clob" -> rows.getClob(1);
      case "Array" -> rows.getArray(2);
      case "SQLXML" -> db.createSQLXML();
      default -> throw new AssertionError("JDBC has a new interface: " + type);
    };
  }

  private CallableStatement called() throws SQLException {
    CallableStatement call = db.prepareCall("{call sample(?, ?, ?)}");
    for (int i = 0; i < TYPES.length; i++) {
      call.registerOutParameter(i + 1, TYPES[i]);
    }
    call.execute();
    return call;
  }

  private ResultSet updatable() throws SQLException {
    ResultSet rows =
        db.createStatement(ResultSet.TYPE_SCROLL_INSENSITIVE, ResultSet.CONCUR_UPDATABLE)
            .executeQuery("SELECT n FROM note");
    rows.next();
    rows.updateInt(1, 2);
    return rows;
  }

  private Object argument(Class<?> type, String method, int column) throws SQLException {
    if (type == Savepoint.class) {
      return db.setSavepoint();
    }
    return switch (type.getSimpleName()) {
      case "boolean" -> true;
      case "byte", "short", "int", "long", "float", "double" -> (byte) column;
      case "String" ->
          method.startsWith("ResultSet.")
              ? COLUMNS.get(column - 1)
              : method.endsWith("ArrayOf") ? "text" : "SELECT 1";
      case "Class" ->
          method.endsWith("Object") ? (column == 1 ? Blob.class : Array.class) : Object.class;
      case "byte[]" -> new byte[2];
      case "Object[]" -> new String[0];
      case "Object", "Blob" -> new SerialBlob(new byte[1]);
      case "Clob" -> new SerialClob(new char[] {'a'});
      case "InputStream" -> new ByteArrayInputStream(new byte[1]);
      case "Reader" -> new StringReader("a");
      case "Executor" -> (Executor) Runnable::run;
      case "Map" -> Map.of();
      case "Properties" -> new Properties();
      default -> null;
    };
  }
}

package fencedb;

import static java.util.Objects.requireNonNull;

import fencedb.AssertedStatement.Call;
import fencedb.Control.Kind;
import java.io.FilterOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.Reader;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.lang.reflect.UndeclaredThrowableException;
import java.sql.Array;
import java.sql.Blob;
import java.sql.CallableStatement;
import java.sql.Clob;
import java.sql.Connection;
import java.sql.ConnectionBuilder;
import java.sql.DatabaseMetaData;
import java.sql.NClob;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.sql.Wrapper;
import java.util.ArrayList;
import java.util.List;
import javax.sql.DataSource;
import org.jspecify.annotations.Nullable;

/**
 * Wraps one object of JDBC and all that it hands out, and leads their calls to a {@link
 * HookedConnection}.
 */
@SuppressWarnings("ReferenceEquality") // A wrapper stands for one particular object.
final class JdbcProxy implements InvocationHandler {
  /** What can write, or lead to something that can. A subtype stands before its supertype. */
  private static final List<Class<?>> WRAPPED =
      List.of(
          ResultSet.class,
          CallableStatement.class,
          PreparedStatement.class,
          Statement.class,
          Connection.class,
          ConnectionBuilder.class,
          DatabaseMetaData.class,
          Array.class,
          Blob.class,
          NClob.class,
          Clob.class);

  /** Those of WRAPPED that a class implements. Testing each value costs more than reading it. */
  private static final ClassValue<List<Class<?>>> WRAPPED_AS =
      new ClassValue<>() {
        @Override
        protected List<Class<?>> computeValue(Class<?> actual) {
          return WRAPPED.stream().filter(one -> one.isAssignableFrom(actual)).toList();
        }
      };

  private static final Object[] NONE = {};

  private final Object target;
  // Comparing this class costs less than instanceof with an interface.
  private final Class<?> type;
  private final Object proxy;
  private final @Nullable JdbcProxy parent;
  private final @Nullable HookedConnection hooked; // A data source has none.
  private final String preparedSql;
  private final List<String> batch = new ArrayList<>();

  private JdbcProxy(
      Object target, @Nullable JdbcProxy parent, String preparedSql, Class<?>... types) {
    this.target = target;
    type = types[0];
    this.parent = parent;
    this.preparedSql = preparedSql;
    HookedConnection inherited = parent == null ? null : parent.hooked;
    hooked = type == Connection.class ? new HookedConnection((Connection) target) : inherited;
    proxy = Proxy.newProxyInstance(JdbcProxy.class.getClassLoader(), types, this);
  }

  static DataSource follow(DataSource source) {
    if (handlerOf(source) != null) {
      return source;
    }
    // A container closes the pool through the object that it was given.
    Class<?> also = source instanceof AutoCloseable ? AutoCloseable.class : Wrapper.class;
    return (DataSource) new JdbcProxy(source, null, "", DataSource.class, also).proxy;
  }

  @Override
  public @Nullable Object invoke(Object self, Method method, Object @Nullable [] given)
      throws SQLException {
    Object[] arguments = given == null ? NONE : given;
    // Most calls read a value. This method is short, so that the JVM can inline it for them.
    return type == ResultSet.class && method.getName().startsWith("get")
        ? getValue(requireNonNull(hooked), method, arguments)
        : dispatch(self, method, arguments);
  }

  private @Nullable Object getValue(HookedConnection hooked, Method method, Object[] arguments)
      throws SQLException {
    Object result = hooked.pass(() -> call(method, arguments));
    if (!needsWrapper(result, method)) {
      return result;
    }
    if (result instanceof ResultSet) {
      hooked.fetch(() -> result); // Only this shows that getObject has run a refcursor's query.
    }
    return wrap(requireNonNull(result), method.getReturnType(), "");
  }

  private @Nullable Object dispatch(Object self, Method method, Object[] arguments)
      throws SQLException {
    String name = method.getName();
    if (name.equals("equals")) {
      return self == arguments[0];
    }
    for (int i = 0; i < arguments.length; i++) {
      JdbcProxy handler = handlerOf(arguments[i]); // The driver recognizes only its own arrays.
      arguments[i] = handler == null ? arguments[i] : handler.target;
    }
    Call call = () -> call(method, arguments);
    if (name.equals("isWrapperFor") || name.equals("unwrap")) {
      return unwrap(name.equals("unwrap"), arguments[0], call);
    }
    Object result = hooked == null ? call.call() : route(hooked, name, arguments, call);
    if (result instanceof OutputStream stream && target instanceof Blob) {
      return new LargeObjectStream(stream, requireNonNull(hooked));
    }
    if (!needsWrapper(result, method)) {
      return result;
    }
    String sql = name.startsWith("prepare") ? (String) arguments[0] : "";
    return wrap(requireNonNull(result), method.getReturnType(), sql);
  }

  private static boolean needsWrapper(@Nullable Object result, Method method) {
    Class<?> declared = method.getReturnType();
    return result != null
        && (declared == Object.class || declared.isInterface())
        && !WRAPPED_AS.get(result.getClass()).isEmpty();
  }

  private @Nullable Object route(
      HookedConnection hooked, String name, Object[] arguments, Call call) throws SQLException {
    if (type == ResultSet.class) {
      return onRows(hooked, (ResultSet) target, name, call);
    } else if (type == Connection.class) {
      return onConnection(hooked, name, arguments, call);
    } else if (Statement.class.isAssignableFrom(type)) {
      return onStatement(hooked, (Statement) target, name, arguments, call);
    }
    boolean writes = isLargeObject(target) && (name.startsWith("set") || name.equals("truncate"));
    return writes ? hooked.write(call) : hooked.pass(call);
  }

  private static @Nullable Object onConnection(
      HookedConnection hooked, String name, Object[] arguments, Call call) throws SQLException {
    return switch (name) {
      case "commit" -> hooked.commit(call);
      case "setAutoCommit" -> {
        if (!(Boolean) arguments[0]) {
          yield hooked.pass(call);
        }
        // After a break, this call is a part of the clean-up, which must not throw.
        yield hooked.hasBroken() ? null : hooked.commit(call);
      }
      case "close", "abort" -> hooked.close(call, name.equals("abort"));
      case "setSavepoint" -> hooked.execute(() -> new Control(Kind.SAVEPOINT, ""), null, call);
      case "releaseSavepoint" ->
          hooked.execute(() -> Control.of(Kind.RELEASE, (Savepoint) arguments[0]), null, call);
      case "rollback" ->
          arguments.length == 0
              ? hooked.rollBack(call)
              : hooked.execute(
                  () -> Control.of(Kind.ROLLBACK_TO, (Savepoint) arguments[0]), null, call);
      default -> hooked.pass(call);
    };
  }

  private @Nullable Object onStatement(
      HookedConnection hooked, Statement statement, String name, Object[] arguments, Call call)
      throws SQLException {
    if (name.startsWith("execute") && name.endsWith("Batch")) {
      try {
        return hooked.execute(() -> Control.of(batch), statement, call);
      } finally {
        batch.clear();
        // The driver would send a refused batch together with the next one.
        SqlErrors.attempt(statement::clearBatch);
      }
    } else if (name.startsWith("execute")) {
      return hooked.execute(() -> Control.of(List.of(sql(arguments))), statement, call);
    } else if (arguments.length > 1 && isLargeObject(arguments[1]) && !name.endsWith("Stream")) {
      return hooked.write(call); // The driver stores a large object at once.
    }
    Object result = hooked.pass(call);
    if (name.equals("addBatch")) {
      batch.add(sql(arguments));
    } else if (name.equals("clearBatch")) {
      batch.clear();
    }
    return result;
  }

  private static @Nullable Object onRows(
      HookedConnection hooked, ResultSet rows, String name, Call call) throws SQLException {
    return switch (name) {
      case "insertRow", "updateRow", "deleteRow", "refreshRow" ->
          hooked.execute(() -> Control.STATEMENT, null, call);
      case "next", "isLast" ->
          !rows.isClosed() && rows.getFetchSize() > 0 ? hooked.fetch(call) : hooked.pass(call);
      default -> hooked.pass(call);
    };
  }

  private @Nullable Object unwrap(boolean wantsObject, Object wanted, Call call)
      throws SQLException {
    Object own = hooked == null ? proxy : hooked;
    if (wanted == HookedConnection.class || (hooked == null && wanted == DataSource.class)) {
      if (!wantsObject) {
        return true;
      }
      return hooked != null && ((Wrapper) target).isWrapperFor(HookedConnection.class)
          ? call.call()
          : own;
    }
    return wantsObject && hooked != null ? hooked.unwrap(call) : call.call();
  }

  private Object wrap(Object result, Class<?> declared, String sql) {
    List<Class<?>> types = WRAPPED_AS.get(result.getClass());
    for (JdbcProxy handler = this; handler != null; handler = handler.parent) {
      // Some of a pool's objects lead to the driver's connection instead of the pool's.
      if (handler.target == result
          || (types.contains(Connection.class) && handler.type == Connection.class)) {
        return handler.proxy;
      }
    }
    for (Class<?> one : types) {
      if (declared.isAssignableFrom(one)) {
        return new JdbcProxy(result, this, sql, one).proxy;
      }
    }
    return result;
  }

  private String sql(Object[] arguments) {
    return arguments.length == 0 ? preparedSql : (String) arguments[0];
  }

  private @Nullable Object call(Method method, Object[] arguments) throws SQLException {
    try {
      return method.invoke(target, arguments);
    } catch (ReflectiveOperationException e) {
      Throwable thrown = e instanceof InvocationTargetException ? e.getCause() : e;
      switch (thrown) {
        case SQLException checked -> throw checked;
        case RuntimeException unchecked -> throw unchecked;
        case Error error -> throw error;
        case null, default -> throw new UndeclaredThrowableException(thrown);
      }
    }
  }

  private static boolean isLargeObject(@Nullable Object value) {
    return value instanceof Blob
        || value instanceof Clob
        || value instanceof InputStream
        || value instanceof Reader;
  }

  private static @Nullable JdbcProxy handlerOf(@Nullable Object value) {
    return value instanceof Proxy && Proxy.getInvocationHandler(value) instanceof JdbcProxy handler
        ? handler
        : null;
  }

  /** Asserts before each write, because the stream may be older than the block. */
  private static final class LargeObjectStream extends FilterOutputStream {
    private final HookedConnection hooked;

    LargeObjectStream(OutputStream stream, HookedConnection hooked) {
      super(stream);
      this.hooked = hooked;
    }

    @Override
    public void write(int value) throws IOException {
      write(new byte[] {(byte) value}, 0, 1);
    }

    @Override
    public void write(byte[] bytes, int offset, int length) throws IOException {
      try {
        hooked.write(() -> null);
      } catch (SQLException e) {
        throw new IOException(e);
      }
      out.write(bytes, offset, length);
    }
  }
}

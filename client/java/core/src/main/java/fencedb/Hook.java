package fencedb;

import static java.util.Objects.requireNonNull;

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

/** Wraps one object of JDBC and all that it hands out, and leads their calls to a {@link Guard}. */
@SuppressWarnings("ReferenceEquality") // a wrapper stands for one very object
final class Hook implements InvocationHandler {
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

  private static final Object[] NONE = {};

  private final Object target;
  private final Object proxy;
  private final @Nullable Hook parent;
  private final @Nullable Guard guard; // of the connection to which the target belongs
  private final String preparedSql;
  private final List<String> batch = new ArrayList<>();

  private Hook(Object target, @Nullable Hook parent, String preparedSql, Class<?>... types) {
    this.target = target;
    this.parent = parent;
    this.preparedSql = preparedSql;
    Guard inherited = parent == null ? null : parent.guard;
    guard = target instanceof Connection connection ? new Guard(connection) : inherited;
    proxy = Proxy.newProxyInstance(Hook.class.getClassLoader(), types, this);
  }

  static DataSource follow(DataSource source) {
    if (hookOf(source) != null) {
      return source;
    }
    // A container closes the pool through the object that it was given.
    Class<?> also = source instanceof AutoCloseable ? AutoCloseable.class : Wrapper.class;
    return (DataSource) new Hook(source, null, "", DataSource.class, also).proxy;
  }

  @Override
  public @Nullable Object invoke(Object self, Method method, Object @Nullable [] given)
      throws SQLException {
    Object[] arguments = given == null ? NONE : given;
    String name = method.getName();
    if (name.equals("equals")) {
      return self == arguments[0];
    }
    for (int i = 0; i < arguments.length; i++) {
      Hook hook = hookOf(arguments[i]); // the driver recognizes its own arrays
      arguments[i] = hook == null ? arguments[i] : hook.target;
    }
    Guard.Call call = () -> call(method, arguments);
    if (name.equals("isWrapperFor") || name.equals("unwrap")) {
      return unwrap(name.equals("unwrap"), arguments[0], call);
    }
    Object result = guard == null ? connect(name, call) : route(guard, name, arguments, call);
    if (result instanceof OutputStream stream && target instanceof Blob) {
      return new LargeObjectStream(stream, requireNonNull(guard));
    }
    Class<?> declared = method.getReturnType();
    return result != null && (declared.isInterface() || declared == Object.class)
        ? wrap(result, declared, name.startsWith("prepare") ? (String) arguments[0] : "")
        : result;
  }

  private static @Nullable Object connect(String name, Guard.Call call) throws SQLException {
    try {
      return call.call();
    } catch (SQLException e) {
      if (name.equals("getConnection")) {
        Guard.failJobs();
      }
      throw e;
    }
  }

  private @Nullable Object route(Guard guard, String name, Object[] arguments, Guard.Call call)
      throws SQLException {
    if (target instanceof ResultSet rows) {
      return onRows(guard, rows, name, call);
    } else if (target instanceof Statement statement) {
      return onStatement(guard, statement, name, arguments, call);
    } else if (target instanceof Connection) {
      return onConnection(guard, name, arguments, call);
    }
    boolean writes = isLargeObject(target) && (name.startsWith("set") || name.equals("truncate"));
    return writes ? guard.write(call) : guard.pass(call);
  }

  private static @Nullable Object onConnection(
      Guard guard, String name, Object[] arguments, Guard.Call call) throws SQLException {
    return switch (name) {
      case "commit" -> guard.commit(call);
      case "setAutoCommit" -> {
        if (!(Boolean) arguments[0]) {
          yield guard.pass(call);
        }
        yield guard.hasBroken() ? null : guard.commit(call); // as a part of the clean-up
      }
      case "close", "abort" -> guard.close(call, name.equals("abort"));
      case "setSavepoint" -> guard.execute(() -> new Control(Kind.SAVEPOINT, ""), null, call);
      case "releaseSavepoint" ->
          guard.execute(() -> Control.of(Kind.RELEASE, (Savepoint) arguments[0]), null, call);
      case "rollback" ->
          arguments.length == 0
              ? guard.rollBack(call)
              : guard.execute(
                  () -> Control.of(Kind.ROLLBACK_TO, (Savepoint) arguments[0]), null, call);
      default -> guard.pass(call);
    };
  }

  private @Nullable Object onStatement(
      Guard guard, Statement statement, String name, Object[] arguments, Guard.Call call)
      throws SQLException {
    if (name.startsWith("execute") && name.endsWith("Batch")) {
      try {
        return guard.execute(() -> Control.of(batch), statement, call);
      } finally {
        batch.clear();
        Guard.attempt(statement::clearBatch); // or a refused batch would go with the next one
      }
    } else if (name.startsWith("execute")) {
      return guard.execute(() -> Control.of(List.of(sql(arguments))), statement, call);
    } else if (arguments.length > 1 && isLargeObject(arguments[1]) && !name.endsWith("Stream")) {
      return guard.write(call); // the driver stores it at once
    }
    Object result = guard.pass(call);
    if (name.equals("addBatch")) {
      batch.add(sql(arguments));
    } else if (name.equals("clearBatch")) {
      batch.clear();
    }
    return result;
  }

  private static @Nullable Object onRows(Guard guard, ResultSet rows, String name, Guard.Call call)
      throws SQLException {
    return switch (name) {
      case "insertRow", "updateRow", "deleteRow", "refreshRow" ->
          guard.execute(() -> Control.STATEMENT, null, call);
      case "next", "isLast" ->
          !rows.isClosed() && rows.getFetchSize() > 0 ? guard.fetch(call) : guard.pass(call);
      default -> {
        // Only its result shows that getObject has run the query of a refcursor.
        Object result = guard.pass(call);
        yield result instanceof ResultSet ? guard.fetch(() -> result) : result;
      }
    };
  }

  private @Nullable Object unwrap(boolean wantsObject, Object type, Guard.Call call)
      throws SQLException {
    Object own = guard == null ? proxy : guard;
    if (type == Guard.class || (guard == null && type == DataSource.class)) {
      if (!wantsObject) {
        return true;
      }
      return guard != null && ((Wrapper) target).isWrapperFor(Guard.class) ? call.call() : own;
    }
    return wantsObject && guard != null ? guard.unwrap(call) : call.call();
  }

  private Object wrap(Object result, Class<?> declared, String sql) {
    for (Hook hook = this; hook != null; hook = hook.parent) {
      // Some of a pool's objects lead to the driver's connection instead of the pool's.
      if (hook.target == result
          || (result instanceof Connection && hook.target instanceof Connection)) {
        return hook.proxy;
      }
    }
    for (Class<?> type : WRAPPED) {
      if (type.isInstance(result) && declared.isAssignableFrom(type)) {
        return new Hook(result, this, sql, type).proxy;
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
      if (thrown instanceof SQLException checked) {
        throw checked;
      } else if (thrown instanceof RuntimeException unchecked) {
        throw unchecked;
      } else if (thrown instanceof Error error) {
        throw error;
      }
      throw new UndeclaredThrowableException(thrown);
    }
  }

  private static boolean isLargeObject(@Nullable Object value) {
    return value instanceof Blob
        || value instanceof Clob
        || value instanceof InputStream
        || value instanceof Reader;
  }

  private static @Nullable Hook hookOf(@Nullable Object value) {
    return value instanceof Proxy && Proxy.getInvocationHandler(value) instanceof Hook hook
        ? hook
        : null;
  }

  /** The stream may be older than the block. */
  private static final class LargeObjectStream extends FilterOutputStream {
    private final Guard guard;

    LargeObjectStream(OutputStream stream, Guard guard) {
      super(stream);
      this.guard = guard;
    }

    @Override
    public void write(int value) throws IOException {
      write(new byte[] {(byte) value}, 0, 1);
    }

    @Override
    public void write(byte[] bytes, int offset, int length) throws IOException {
      try {
        guard.write(() -> null);
      } catch (SQLException e) {
        throw new IOException(e);
      }
      out.write(bytes, offset, length);
    }
  }
}

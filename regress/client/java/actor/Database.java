package fencedb;

import java.io.IOException;
import java.lang.reflect.Proxy;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.SocketException;
import java.net.URI;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.SQLTransientException;
import java.sql.Statement;
import java.util.Deque;
import java.util.Properties;
import java.util.concurrent.ConcurrentLinkedDeque;
import javax.sql.DataSource;
import org.jspecify.annotations.NullUnmarked;
import org.newsclub.net.unix.AFUNIXSocketAddress;
import org.newsclub.net.unix.AFUNIXSocketFactory;

/** Connects to the libpq URL of a scene, and stands in for the application's pool. */
@NullUnmarked
public final class Database {
  /** Finds each port's socket in one folder, as libpq does. */
  public static final class Sockets extends AFUNIXSocketFactory {
    private final String folder;

    public Sockets(String folder) {
      this.folder = folder;
    }

    @Override
    public AFUNIXSocketAddress addressFromHost(String host, int port) throws SocketException {
      return AFUNIXSocketAddress.of(Path.of(folder, ".s.PGSQL." + port));
    }
  }

  /** A connection of the application, without the hook and with it. */
  record Borrowed(Connection raw, Connection hooked) {
    void execute(String sql) throws SQLException {
      try (Statement statement = hooked.createStatement()) {
        statement.execute(sql);
      }
    }

    void insert(Owner owner, String note) throws SQLException {
      String key = owner.lease().name.key();
      try (var statement = hooked.prepareStatement("INSERT INTO work VALUES (?, ?, ?)")) {
        statement.setString(1, key);
        statement.setLong(2, owner.epoch());
        statement.setString(3, note);
        statement.execute();
      } catch (SQLException e) {
        if (key.startsWith("wrapped")) {
          throw new IllegalStateException("the ORM has failed", e);
        }
        throw e;
      }
    }

    /** The hook would refuse these statements, so they go past it. */
    void restart() throws SQLException {
      try (Statement statement = raw.createStatement()) {
        statement.execute("ROLLBACK; BEGIN");
      }
    }
  }

  interface Statements {
    void run(Borrowed connection) throws Exception;
  }

  private final Properties properties = new Properties();
  private final Deque<Borrowed> idle = new ConcurrentLinkedDeque<>();
  private final Socket deadHost = new Socket();
  private final String url;

  Database(URI address) throws IOException {
    for (String pair : address.getRawQuery().split("&", -1)) {
      String[] parts = pair.split("=", 2);
      properties.setProperty(parts[0], URLDecoder.decode(parts[1], StandardCharsets.UTF_8));
    }
    String[] hosts = properties.remove("host").toString().split(",", -1);
    String[] ports = properties.remove("port").toString().split(",", -1);
    String host = hosts[hosts.length - 1];
    if (host.startsWith("/")) {
      properties.setProperty("socketFactory", Sockets.class.getName());
      properties.setProperty("socketFactoryArg", host);
      properties.setProperty("sslmode", "disable");
      host = "localhost";
    } else if (hosts.length > 1) { // One URL cannot have both a missing socket and TCP.
      deadHost.bind(new InetSocketAddress(host, 0));
      ports[0] = Integer.toString(deadHost.getLocalPort());
    }
    if (properties.containsKey("target_session_attrs")) {
      properties.setProperty("targetServerType", "primary");
    }
    properties.setProperty("ApplicationName", properties.getProperty("application_name", "actor"));
    properties.setProperty("assumeMinServerVersion", "15");
    url =
        "jdbc:postgresql://"
            + host
            + ":"
            + String.join("," + host + ":", ports)
            + address.getPath();
  }

  /** For Fence itself, which must need no setting to work through a pooler. */
  Connection connect() throws SQLException {
    String flag = System.getenv("CONNECT_FAILS");
    if (flag != null && Files.exists(Path.of(flag))) {
      throw new IllegalStateException("thrown");
    }
    return DriverManager.getConnection(url, properties);
  }

  Borrowed borrow() throws SQLException {
    for (Borrowed one = idle.poll(); one != null; one = idle.poll()) {
      if (one.raw().isValid(3)) {
        one.hooked().setAutoCommit(true);
        return one;
      }
      one.raw().close();
    }
    Connection raw;
    try {
      raw =
          DriverManager.getConnection(
              url + "?prepareThreshold=0&loginTimeout=10&ApplicationName=pool", properties);
    } catch (SQLException e) {
      throw new SQLTransientException("the pool has no connection", e); // as HikariCP does
    }
    Object source =
        Proxy.newProxyInstance(
            Database.class.getClassLoader(),
            new Class<?>[] {DataSource.class},
            (proxy, method, arguments) -> method.getName().equals("getConnection") ? raw : false);
    return new Borrowed(raw, Fence.followOwner((DataSource) source).getConnection());
  }

  void transaction(Statements statements) throws Exception {
    Borrowed one = borrow();
    try {
      one.hooked().setAutoCommit(false);
      // The driver's BEGIN needs an answer of its own, so it must not be in a request that the
      // proxy replaces with one error.
      one.execute("SET TRANSACTION ISOLATION LEVEL READ COMMITTED");
      statements.run(one);
      one.hooked().commit();
      idle.push(one);
    } catch (IllegalStateException e) { // The connection is healthy, and its backend is warm.
      one.hooked().rollback();
      idle.push(one);
      throw e;
    } catch (Exception e) {
      Dialer.close(one.hooked());
      throw e;
    }
  }

  /** Loading the driver, or TLS, must not count towards the deadline of Fence's first login. */
  void warmUp() {
    try {
      idle.push(borrow());
    } catch (SQLException e) {
      // Some scenes begin without a database.
    }
  }

  void closeIdle() {
    idle.forEach(one -> Dialer.close(one.hooked()));
    idle.clear();
  }
}

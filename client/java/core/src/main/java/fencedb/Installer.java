package fencedb;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;

/** Runs the script of the SQL edition, which the build puts beside this class. */
final class Installer {
  private Installer() {}

  static void install(Connection connection) throws SQLException {
    Dialer.requirePostgreSql(connection, "run this migration only on PostgreSQL");
    try (InputStream script = Installer.class.getResourceAsStream("fence.sql");
        Statement statement = connection.createStatement()) {
      requireNonNull(
          script, "the resource fencedb/fence.sql is missing; keep it when you repackage");
      statement.setEscapeProcessing(false);
      statement.execute(new String(script.readAllBytes(), UTF_8));
    } catch (IOException e) {
      throw new UncheckedIOException("cannot read the resource fencedb/fence.sql", e);
    }
  }
}

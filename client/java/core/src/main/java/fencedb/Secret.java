package fencedb;

import java.io.ByteArrayInputStream;
import java.nio.charset.StandardCharsets;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.UUID;

/**
 * A parameter that holds a writer. It is sent as a stream, which drivers and tracers do not print.
 */
final class Secret {
  static final String PLACEHOLDER = "pg_catalog.convert_from(?, 'UTF8')";

  final String text;

  Secret(String text) {
    this.text = text;
  }

  static Secret newWriter() {
    return new Secret(UUID.randomUUID().toString());
  }

  void bind(PreparedStatement statement, int index) throws SQLException {
    byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
    statement.setBinaryStream(index, new ByteArrayInputStream(bytes), bytes.length);
  }
}

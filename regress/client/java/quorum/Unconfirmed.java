package fencedb;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import org.postgresql.ds.PGSimpleDataSource;

/** Runs a job that waits for an order before its commit or its mark, and prints how that ended. */
final class Unconfirmed {
  private Unconfirmed() {}

  public static void main(String[] arguments) throws Exception {
    var source = new PGSimpleDataSource();
    source.setUrl(arguments[0]);
    var orders = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    try (Fence fence = new Fence(source::getConnection, Duration.ofMinutes(5), "java");
        Connection db = Fence.followOwner(source).getConnection()) {
      Work<Exception> work =
          owner -> {
            System.out.println("working");
            if ("commit".equals(orders.readLine())) {
              db.createStatement().execute("INSERT INTO note DEFAULT VALUES");
            }
          };
      try {
        System.out.println("ended with " + fence.key("n", arguments[1]).once(1, work));
      } catch (SQLException | FenceException e) {
        System.out.println("ended with " + Errors.state(e));
      }
    }
  }
}

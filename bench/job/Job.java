import fencedb.Fence;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import org.postgresql.ds.PGSimpleDataSource;

/** Java's application for the part `job`. Its arguments are plain or hooked, and a JDBC URL. */
final class Job {
  // The compiler could drop a read whose value nobody keeps.
  static long sum;

  private Job() {}

  public static void main(String[] arguments) throws Exception {
    var plain = new PGSimpleDataSource();
    plain.setUrl(arguments[1]);
    var source = arguments[0].equals("hooked") ? Fence.followOwner(plain) : plain;
    var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    try (var fence = new Fence(plain::getConnection, Duration.ofHours(1), "bench");
        var db = source.getConnection()) {
      var key = fence.key("bench", String.valueOf(ProcessHandle.current().pid()));
      long tick = 0;
      for (String line = lines.readLine(); line != null; line = lines.readLine()) {
        var units = Arrays.stream(line.split(";")).skip(1).map(text -> text.split(",")).toList();
        long began = cpuNanos();
        if (line.startsWith("once")) {
          key.once(tick++, owner -> perform(db, units));
        } else {
          perform(db, units);
        }
        System.out.println((cpuNanos() - began) / 1e6);
      }
    }
  }

  /** Sums the application's threads, and so leaves out the compiler and the collector. */
  private static long cpuNanos() {
    var threads = ManagementFactory.getThreadMXBean();
    return Arrays.stream(threads.getAllThreadIds()).map(threads::getThreadCpuTime).sum();
  }

  private static void perform(Connection db, List<String[]> units) throws SQLException {
    for (String[] steps : units) {
      if (steps.length > 1) {
        db.setAutoCommit(false);
      }
      for (String step : steps) {
        send(db, step);
      }
      if (steps.length > 1) {
        db.commit();
        db.setAutoCommit(true);
      }
    }
  }

  private static void send(Connection db, String step) throws SQLException {
    if (step.startsWith("SELECT")) {
      try (var call = db.createStatement()) {
        call.execute(step);
      }
    } else if (step.equals("scan")) {
      try (var scan = db.prepareStatement("SELECT * FROM wide")) {
        readAll(scan.executeQuery());
      }
    } else if (step.startsWith("r")) {
      try (var read = db.prepareStatement("SELECT id, n FROM item WHERE id = ?")) {
        read.setInt(1, Integer.parseInt(step.substring(1)));
        readAll(read.executeQuery());
      }
    } else {
      try (var write = db.prepareStatement("UPDATE item SET n = ? WHERE id = ?")) {
        int row = Integer.parseInt(step.substring(1));
        write.setInt(1, row);
        write.setInt(2, row);
        write.executeUpdate();
      }
    }
  }

  private static void readAll(ResultSet rows) throws SQLException {
    int columns = rows.getMetaData().getColumnCount();
    while (rows.next()) {
      for (int column = 1; column <= columns; column++) {
        sum += rows.getInt(column);
      }
    }
  }
}

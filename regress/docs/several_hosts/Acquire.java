import java.sql.DriverManager;

/** Acquires a key without a lease through each URL, and prints its epoch. */
public class Acquire {
  public static void main(String[] urls) throws Exception {
    for (String url : urls) {
      try (var db = DriverManager.getConnection(url, null, System.getenv("PGPASSWORD"));
          var row =
              db.createStatement()
                  .executeQuery("SELECT fence.fence_acquire('hosts', 'jdbc', 0) ->> 'epoch'")) {
        row.next();
        System.out.println("epoch " + row.getLong(1));
      }
    }
  }
}

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** scheduler.py on plain JDBC. Usage: Scheduler.java NAME JDBC_URL [LEASE_MS] */
public class Scheduler {
    static final String KEY = "'services', 'scheduler'";
    static final String RUN_DUE = """
        WITH due AS (
          UPDATE schedule SET due = clock_timestamp() + every
          WHERE due < clock_timestamp() RETURNING task)
        INSERT INTO run(task, term) SELECT task, ? FROM due RETURNING term""";
    // Another process leads, or the database is a copy (ZF007).
    static final Set<String> LOST = Set.of("ZF001", "ZF002", "ZF003", "ZF004", "ZF007", "ZF009");
    static final CountDownLatch stop = new CountDownLatch(1), stopped = new CountDownLatch(1);

    /** The first value that a statement selects, or null. */
    static String ask(Connection db, String sql, Object... values) throws SQLException {
        try (PreparedStatement statement = db.prepareStatement(sql)) {
            for (int i = 0; i < values.length; i++) statement.setObject(i + 1, values[i]);
            try (ResultSet rows = statement.executeQuery()) {
                return rows.next() ? rows.getString(1) : null;
            }
        }
    }

    /** Returns the epoch, or null at shutdown. It polls, so it holds back no VACUUM. */
    static String campaign(Connection db, UUID writer, long leaseMs, String name) throws Exception {
        String epoch;
        do {
            epoch = ask(db, "SELECT fence.fence_campaign(" + KEY + ", ?, ?, ?) ->> 'epoch'",
                        writer, leaseMs, name);
        } while (epoch == null && !stop.await(200, TimeUnit.MILLISECONDS));
        return epoch;
    }

    /** Each step must be much shorter than the lease, or renewals need a thread of their own. */
    static void lead(Connection db, long epoch, UUID writer, long leaseMs) throws Exception {
        do {
            ask(db, "SELECT fence.fence_renew(" + KEY + ", ?, ?, ?)", epoch, writer, leaseMs);
            db.setAutoCommit(false);
            ask(db, "SELECT fence.fence_assert(" + KEY + ", ?, ?)", epoch, writer);
            ask(db, RUN_DUE, epoch);
            db.commit(); // checks the assertion again
            db.setAutoCommit(true);
        } while (!stop.await(100, TimeUnit.MILLISECONDS));
    }

    static Connection connect(String url, long leaseMs) throws SQLException {
        Connection db = DriverManager.getConnection(url);
        db.setNetworkTimeout(Runnable::run, (int) leaseMs); // a silent connection must not hang it
        db.setTransactionIsolation(Connection.TRANSACTION_READ_COMMITTED); // a takeover needs it
        return db;
    }

    static void serve(String name, String url, long leaseMs) throws Exception {
        UUID writer = null;
        do {
            try (Connection db = connect(url, leaseMs)) {
                String resign = "SELECT fence.fence_resign(" + KEY + ", ?)";
                // Otherwise this process would wait for the lease of its own last term.
                if (writer != null) ask(db, resign, writer);
                writer = UUID.randomUUID();
                String epoch = campaign(db, writer, leaseMs, name);
                if (epoch != null) {
                    System.out.println(name + " leads, term " + epoch);
                    lead(db, Long.parseLong(epoch), writer, leaseMs);
                }
                ask(db, resign, writer);
            } catch (SQLException error) {
                String code = String.valueOf(error.getSQLState());
                // 08 and 57P: the connection ended, perhaps because a successor evicted it.
                if (!LOST.contains(code) && !code.startsWith("08") && !code.startsWith("57P")) throw error;
                System.out.println(name + " campaigns again: " + code);
            }
        } while (!stop.await(1, TimeUnit.SECONDS));
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments.length < 2) {
            System.err.println("usage: Scheduler.java NAME JDBC_URL [LEASE_MS]");
            System.exit(2);
        }
        long leaseMs = arguments.length > 2 ? Long.parseLong(arguments[2]) : 10_000;
        Runtime.getRuntime().addShutdownHook(new Thread(() -> { // SIGTERM hands the key on
            stop.countDown();
            try {
                stopped.await(leaseMs, TimeUnit.MILLISECONDS);
            } catch (InterruptedException interrupted) {
                Thread.currentThread().interrupt();
            }
        }));
        try {
            serve(arguments[0], arguments[1], leaseMs);
        } finally {
            stopped.countDown();
        }
    }
}

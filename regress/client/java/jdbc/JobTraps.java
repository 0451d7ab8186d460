package fencedb;

import com.google.gson.JsonObject;
import java.io.StringReader;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.List;
import org.jspecify.annotations.NullUnmarked;
import org.postgresql.PGConnection;

/** What only JDBC can do to a job's verdict or its progress. Its methods are tests, as in Traps. */
@NullUnmarked
final class JobTraps extends OneConnection {
  private int tick;

  JobTraps(JsonObject order) throws SQLException {
    super(order);
  }

  /** Each job makes one call and then catches an error. It is done only if the call found a row. */
  public void everyKindOfRowCount() throws Exception {
    connect(source("reWriteBatchedInserts=true"));
    String insert = "INSERT INTO note VALUES (?) ON CONFLICT DO NOTHING";
    String setting = "SELECT set_config('app.user', 'x', true); ";
    List<Fence.Action<Exception>> inserts =
        List.of(
            () -> prepared(insert).executeUpdate(),
            () -> prepared(insert).executeLargeUpdate(),
            () -> prepared("/* a */ -- b\n" + insert).execute(),
            () -> prepared(insert + " RETURNING n").executeQuery(),
            () -> prepared(insert + " RETURNING n").execute(),
            () -> bound(db.prepareStatement(insert, new String[] {"n"})).executeUpdate(),
            () -> bound(db.prepareStatement(insert, new String[] {"n"})).execute(),
            () -> batch(insert, 1).executeBatch(),
            () -> batch(insert, 4).executeLargeBatch(),
            () -> prepared("WITH a(b) AS (SELECT (1)), c AS (SELECT 2) " + insert).execute(),
            () ->
                prepared(
                        "MERGE INTO note USING (SELECT ?) AS s(m) ON n = m WHEN NOT MATCHED THEN"
                            + " INSERT VALUES (m)")
                    .execute(),
            () -> prepared("SET LOCAL lock_timeout = 0; " + insert + " RETURNING n").execute(),
            () -> {
              PreparedStatement statement = prepared(setting + insert);
              statement.execute();
              same(1, count(statement.getResultSet()));
            });
    for (Fence.Action<Exception> call : inserts) {
      same(true, key.once(++tick, beforeAnError(call)));
      // The row is there now, so the same call finds none.
      fails("not_done", () -> key.once(tick + 1, beforeAnError(call)));
    }
    for (Fence.Action<Exception> call :
        List.<Fence.Action<Exception>>of(
            () -> batch(insert, 0).executeBatch(),
            () -> sql(db, "SELECT 1; DELETE FROM note WHERE false"),
            () -> sql(db, "WITH update AS (SELECT 1) SELECT (2) update"),
            () -> sql(db, "/* nothing */; SELECT 1; DELETE FROM note WHERE false"))) {
      fails("not_done", () -> key.once(tick + 1, beforeAnError(call)));
    }
  }

  public void aCopyForgivesALaterFailure() throws Exception {
    Fence.Action<Exception> copies =
        () -> {
          db.setAutoCommit(false);
          var api = db.unwrap(PGConnection.class).getCopyAPI();
          api.copyIn("COPY note FROM STDIN", new StringReader("1"));
          db.setAutoCommit(true);
        };
    same(true, key.once(1, beforeAnError(copies)));
    ask("stored", "1");
  }

  public void whatTheWorkHasNotSeenIsNeverForgiven() throws Exception {
    Work<Exception> leavesOpen =
        owner -> {
          write(++tick);
          db.setAutoCommit(false);
          write(0);
        };
    Work<Exception> closes =
        owner -> {
          leavesOpen.run(owner);
          db.close();
        };
    same(true, fails("not_done", () -> key.once(1, closes)).getMessage().contains("closed its"));
    connect(source);
    key.once(1, leavesOpen);
    fails("22012", () -> sql(db, "SELECT 1 / 0"));
    db.rollback();
    db.setAutoCommit(true);
    key.once(1, leavesOpen);
    revoke("a");
    fails("refused", db::commit);
    ask("due", "a");
    same(2L, warnings("stays due"));
    same(0L, warnings("is done"));
  }

  public void anErrorThatTheWorkHasSeenIsForgivenWithoutARollback() throws Exception {
    Work<Exception> leavesAborted =
        owner -> {
          write(++tick);
          db.setAutoCommit(false);
          fails("22012", () -> sql(db, "SELECT 1 / 0"));
        };
    key.once(
        1,
        owner -> {
          leavesAborted.run(owner);
          db.close();
        });
    connect(source);
    key.once(2, leavesAborted);
    db.close();
    same(false, key.once(2, owner -> {}));
    same(2L, warnings("is done, although a transaction failed with 22012"));
    connect(source("autosave=always"));
    Work<Exception> goesOn =
        owner -> {
          leavesAborted.run(owner);
          write(0);
          db.close();
        };
    fails("not_done", () -> key.once(3, goesOn));
  }

  public void aWriteThatOutlastsItsJobForgivesItsFailures() throws Exception {
    Connection other = closing(source("").getConnection());
    db.setAutoCommit(false);
    key.once(
        1,
        owner -> {
          write(1);
          fails("22012", () -> sql(other, "SELECT 1 / 0"));
        });
    same(0L, warnings("is done"));
    db.commit();
    ask("done", "a");
    same(1L, warnings("is done"));
  }

  public void aWriteOutsideTheBlockForgivesNothing() throws Exception {
    Connection other = closing(source("").getConnection());
    db.setAutoCommit(false);
    Work<Exception> work =
        owner -> {
          sql(db, "SELECT 1");
          Fence.unfenced(() -> write(1));
          fails("22012", () -> sql(other, "SELECT 1 / 0"));
          db.commit();
        };
    fails("not_done", () -> key.once(1, work));
  }

  public void anInterruptedJobStaysDueUnlessItHasFinished() throws Exception {
    Work<Exception> stops =
        owner -> {
          write(++tick);
          Thread.currentThread().interrupt();
        };
    Work<Exception> inItsOwnTransaction =
        owner -> {
          db.setAutoCommit(false);
          stops.run(owner);
          Fence.finishAtCommit(owner, db);
          db.commit();
        };
    for (Work<Exception> work : List.of(stops, inItsOwnTransaction)) {
      same(true, fails("not_done", () -> key.once(1, work)).getMessage().contains("interrupted"));
      same(true, Thread.interrupted());
    }
    db.rollback();
    fails("not_done", () -> key.once(1, stops)); // Its transaction outlasts it.
    same(true, Thread.interrupted());
    db.commit();
    ask("due", "a");
    key.once(
        1,
        owner -> {
          owner.finish(db);
          inItsOwnTransaction.run(owner);
        });
    same(true, Thread.interrupted());
    ask("done", "a");
    ask("stored", "1 3 4");
  }

  /** The lease is renewed while the transaction keeps its snapshot. */
  public void aJobsOwnTransactionCarriesTheMark() throws Exception {
    db.setAutoCommit(false);
    for (int level :
        List.of(Connection.TRANSACTION_REPEATABLE_READ, Connection.TRANSACTION_SERIALIZABLE)) {
      db.setTransactionIsolation(level);
      Work<Exception> work =
          owner -> {
            write(level);
            Channel own = fence.session.renewals;
            own.call(() -> owner.lease().call(own, 60 * Timing.SECOND, "fence_renew"));
            Fence.finishAtCommit(owner, db);
            ask("proxy", "cut-after COMMIT");
            fails("08007", db::commit);
          };
      same(true, key.once(level, work));
      same(false, key.once(level, work));
      connect(source(""));
      db.setAutoCommit(false);
    }
    ask("stored", "4 8");
  }

  public void onlyFetchingIsNoProgress() throws Exception {
    Duration lease = Duration.ofSeconds(3);
    db.setAutoCommit(false);
    Statement statement = db.createStatement();
    statement.setFetchSize(1);
    Work<Exception> work =
        owner -> {
          ResultSet rows = statement.executeQuery("SELECT generate_series(1, 200), pg_sleep(0)");
          while (rows.next()) {
            Thread.sleep(100);
          }
        };
    fails("refused", () -> fence(lease).key("app", "a").maxStall(lease).acquire(work));
    db.rollback();
  }

  /** A deferred trigger must still run in the role that the job has set. */
  void theMarkOfAnotherRole() throws Exception {
    sql(
        db,
        """
        CREATE FUNCTION public.check_role() RETURNS trigger LANGUAGE plpgsql
          AS 'BEGIN ASSERT current_user = ''pg_signal_backend''; RETURN NULL; END';
        CREATE CONSTRAINT TRIGGER check_role AFTER INSERT ON note INITIALLY DEFERRED
          FOR EACH ROW EXECUTE FUNCTION check_role()
        """);
    Connection admin = db;
    String sameTransaction =
        "SELECT count(*) FROM note, fence_internal.value AS v WHERE v.name = 'fence.tick' AND"
            + " v.xmin = note.xmin";
    for (String setting : List.of("LOCAL ROLE", "LOCAL SESSION AUTHORIZATION", "ROLE")) {
      connect(source(""));
      db.setAutoCommit(false);
      Work<Exception> work =
          owner -> {
            sql(db, "SET " + setting + " pg_signal_backend");
            write(tick);
            Fence.finishAtCommit(owner, db);
            db.commit();
          };
      String user = sql(db, "SELECT current_user");
      same(true, key.once(++tick, work));
      same(setting.equals("ROLE") ? "pg_signal_backend" : user, sql(db, "SELECT current_user"));
      db.rollback();
      // Only a mark that went with the COMMIT has the transaction ID of the note.
      same("1", sql(admin, sameTransaction));
    }
    ask("stored", "1 2 3");
  }

  /** The trigger runs at the COMMIT. The SQL edition's short path does not call admit_owner. */
  void oneAssertionOnTheShortPath() throws Exception {
    sql(
        db,
        """
        CREATE FUNCTION public.check_calls() RETURNS trigger LANGUAGE plpgsql AS $$
        DECLARE
          seen jsonb := jsonb_object_agg(funcname, calls) FROM pg_stat_xact_user_functions
            WHERE funcname IN ('fence_assert', 'admit_owner');
        BEGIN ASSERT seen = '{"fence_assert": 1}', seen; RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER check_calls AFTER INSERT ON note INITIALLY DEFERRED
          FOR EACH ROW EXECUTE FUNCTION check_calls()
        """);
    key.once(1, owner -> write(1));
    ask("stored", "1");
  }

  private Work<Exception> beforeAnError(Fence.Action<Exception> call) {
    return owner -> {
      call.run();
      fails("22012", () -> sql(db, "SELECT 1 / 0"));
    };
  }

  private PreparedStatement prepared(String sql) throws SQLException {
    return bound(db.prepareStatement(sql));
  }

  private PreparedStatement bound(PreparedStatement statement) throws SQLException {
    statement.setInt(1, tick);
    return statement;
  }

  private PreparedStatement batch(String sql, int size) throws SQLException {
    PreparedStatement statement = prepared(sql);
    for (int i = 0; i < size; i++) {
      statement.addBatch();
    }
    return statement;
  }
}

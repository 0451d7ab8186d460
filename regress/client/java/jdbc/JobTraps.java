package fencedb;

import com.google.gson.JsonObject;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.List;
import javax.sql.DataSource;
import org.jspecify.annotations.NullUnmarked;

/** What only JDBC can do to a job's verdict or its progress. Its methods are tests, as in Traps. */
@NullUnmarked
final class JobTraps extends OneConnection {
  private int tick;

  JobTraps(JsonObject order) throws SQLException {
    super(order);
  }

  public void aJobIsDoneAlthoughItClosesAConnectionOrGetsNone() throws Exception {
    Work<Exception> closes =
        owner -> {
          db.setAutoCommit(false);
          write(1);
          db.close();
        };
    DataSource refusing = source("options=-c%20work_mem=none");
    same(true, key.once(1, closes));
    same(false, key.once(1, closes));
    same(true, key.once(2, owner -> fails("22023", refusing::getConnection)));
    same(false, key.once(2, closes));
    same(0L, warnings("is done"));
    ask("stored", "");
  }

  public void theTransactionThatCarriesTheMarkMustCommit() throws Exception {
    db.setAutoCommit(false);
    key.once(1, owner -> write(1));
    fails("22012", () -> sql(db, "SELECT 1 / 0"));
    db.rollback();
    key.once(1, owner -> write(1));
    revoke("a");
    fails("refused", db::commit);
    ask("due", "a");
    same(2L, warnings("stays due"));
  }

  public void ofSeveralOpenTransactionsOnlyOneMayHaveWritten() throws Exception {
    Connection other = closing(source("").getConnection());
    db.setAutoCommit(false);
    other.setAutoCommit(false);
    for (String text : List.of("SELECT 1", "SELECT add_note(1)")) {
      Work<Exception> work =
          owner -> {
            sql(other, "SELECT 1");
            sql(db, text);
          };
      same(true, key.once(++tick, work));
      other.rollback();
      db.commit();
      same(false, key.once(tick, work));
    }
    Work<Exception> writesTwice =
        owner -> {
          sql(other, "SELECT add_note(2)");
          write(3);
        };
    same(true, fails("not_done", () -> key.once(3, writesTwice)).getMessage().contains("several"));
    other.rollback();
    db.rollback();
    ask("stored", "1");
  }

  /** With the driver's autosave, an error does not abort its transaction. */
  public void aTransactionThatHasSurvivedAnErrorCarriesTheMark() throws Exception {
    connect(source("autosave=always"));
    db.setAutoCommit(false);
    key.once(
        1,
        owner -> {
          write(1);
          fails("22012", () -> sql(db, "SELECT 1 / 0"));
        });
    same(0L, warnings("is done"));
    db.commit();
    ask("done", "a");
    same(1L, warnings("is done, although a statement failed with 22012"));
  }

  public void aFinishThatFailsLeavesTheJobDue() throws Exception {
    Connection closed = source("").getConnection();
    closed.close();
    for (Connection unusable : List.of(db, closed)) { // The first is in autocommit.
      Work<Exception> work = owner -> fails("error", () -> owner.finish(unusable));
      same(true, fails("not_done", () -> key.once(1, work)).getMessage().contains("finish"));
    }
    ask("due", "a");
    key.once(
        1,
        owner -> {
          fails("22012", () -> sql(db, "SELECT 1 / 0"));
          db.setAutoCommit(false);
          owner.finish(db);
          db.commit();
        });
    ask("done", "a");
    same(0L, warnings("is done"));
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
    Work<Exception> losesItsCommit =
        owner -> {
          write(9);
          Fence.finishAtCommit(owner, db);
          ask("proxy", "cut-before COMMIT");
          fails("08007", db::commit);
        };
    fails("not_done", () -> key.once(9, losesItsCommit));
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
}

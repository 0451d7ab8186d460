package fencedb;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.JsonObject;
import com.zaxxer.hikari.HikariDataSource;
import java.io.ByteArrayInputStream;
import java.io.OutputStream;
import java.sql.Blob;
import java.sql.CallableStatement;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.sql.Types;
import java.time.Duration;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.jspecify.annotations.NullUnmarked;
import org.postgresql.PGConnection;

/** What only JDBC can do. Each public method is a test, and test_jdbc.py calls some others. */
@NullUnmarked
final class Traps extends OneConnection {
  private static final String INSERT = "INSERT INTO note VALUES (?)";

  Traps(JsonObject order) throws SQLException {
    super(order);
  }

  public void everyKindOfStatement() throws Exception {
    Statement plain = db.createStatement();
    PreparedStatement batch = db.prepareStatement(INSERT);
    PreparedStatement keyed = db.prepareStatement(INSERT, Statement.RETURN_GENERATED_KEYS);
    CallableStatement callable = db.prepareCall("{call add_note(?)}");
    ResultSet rows =
        db.createStatement(ResultSet.TYPE_SCROLL_INSENSITIVE, ResultSet.CONCUR_UPDATABLE)
            .executeQuery("SELECT n FROM note");
    Connection ofStatement = rows.getStatement().getConnection();
    int[] last = {0};
    List<Fence.Action<Exception>> writes =
        List.of(
            () -> sql(ofStatement, "SELECT add_note(" + ++last[0] + ")"),
            () -> {
              plain.addBatch("INSERT INTO note VALUES (" + ++last[0] + ")");
              same(1, plain.executeBatch().length);
            },
            () -> {
              for (int i = 0; i < 3; i++) {
                batch.setInt(1, ++last[0]);
                batch.addBatch();
              }
              same(3, batch.executeLargeBatch().length);
            },
            () -> {
              keyed.setInt(1, ++last[0]);
              same(1, keyed.executeUpdate());
              same(1, count(keyed.getGeneratedKeys()));
            },
            () -> {
              callable.setInt(1, ++last[0]);
              callable.execute();
            },
            () -> {
              rows.moveToInsertRow();
              rows.updateInt(1, ++last[0]);
              rows.insertRow();
            });
    for (Fence.Action<Exception> write : writes) {
      isRefused(write);
      key.acquire(owner -> write.run());
      db.setAutoCommit(false);
      isFencedUntilCommit(write);
      db.setAutoCommit(true);
    }
    db.setAutoCommit(false);
    key.once(1, owner -> write(0));
    db.commit();
    ask("done", "a");
    ask("stored", "0 2 5 10 11 12 17 20 23");
  }

  public void aReadOnlyFlagThatTheDriverIgnores() throws Exception {
    connect(source("readOnlyMode=ignore"));
    db.setReadOnly(true);
    key.acquire(owner -> write(1));
    isRefused(() -> write(2));
    db.setAutoCommit(false);
    isFencedUntilCommit(() -> write(3));
    ask("stored", "1");
  }

  public void aFetchSizeInAutocommit() throws Exception {
    Statement statement = db.createStatement();
    statement.setFetchSize(2);
    key.acquire(
        owner -> {
          ResultSet rows = statement.executeQuery("SELECT generate_series(1, 5)");
          while (rows.next()) {
            write(rows.getInt(1));
          }
        });
    same(2, statement.getFetchSize());
    same(true, db.getAutoCommit());
    ask("stored", "1 2 3 4 5");
  }

  public void cursorsThatWriteAsTheyAreRead() throws Exception {
    String query = "SELECT add_note(n) FROM generate_series(1, 5) AS n";
    db.setAutoCommit(false);
    Statement statement = db.createStatement();
    statement.setFetchSize(2);
    ResultSet rows = statement.executeQuery(query);
    isFencedUntilCommit(() -> same(5, count(rows)));
    sql(db, "DECLARE c CURSOR FOR " + query);
    ResultSet cursor = row("SELECT 'c'::refcursor");
    isFencedUntilCommit(() -> same(5, count((ResultSet) cursor.getObject(1))));
    ask("stored", "");
  }

  public void anOpenCursorKeepsNoKeyOfItsRows() throws Exception {
    db.setAutoCommit(false);
    Statement statement = db.createStatement();
    statement.setFetchSize(2);
    ResultSet rows = statement.executeQuery("SELECT generate_series(1, 3)");
    Connection reader = db;
    connect(source(""));
    while (rows.next()) {
      key.acquire(owner -> write((Integer) rows.getObject(1)));
      ask("free", "a");
    }
    reader.commit();
    ask("stored", "1 2 3");
  }

  public void controlAsSql() throws Exception {
    sql(db, "BEGIN");
    write(1);
    key.acquire(owner -> fails("25000", () -> write(2)));
    sql(db, "ROLLBACK");
    Statement batch = db.createStatement();
    batch.addBatch("ROLLBACK");
    batch.addBatch("INSERT INTO note VALUES (3)");
    PreparedStatement prepared = db.prepareStatement("ROLLBACK; INSERT INTO note VALUES (4)");
    key.acquire(owner -> fails("25000", batch::executeBatch));
    fails("not_done", () -> key.once(1, owner -> fails("25000", prepared::execute)));
    ask("stored", "");
  }

  public void aSavepointThatIsOlderThanTheBlock() throws Exception {
    db.setAutoCommit(false);
    Savepoint older = db.setSavepoint();
    key.acquire(owner -> write(1));
    db.rollback(older);
    revoke("a");
    fails("refused", () -> write(2));
    db.rollback();

    Connection driver = (Connection) db.unwrap(PGConnection.class);
    Savepoint unseen = driver.setSavepoint();
    isFencedUntilCommit(
        () -> {
          write(3);
          driver.rollback(unseen);
          write(4);
        });
    ask("stored", "");
  }

  public void unwrapForCopy() throws Exception {
    copy(1);
    key.acquire(owner -> fails("25P01", () -> copy(2)));
    db.setAutoCommit(false);
    isFencedUntilCommit(() -> copy(3));
    key.acquire(owner -> copy(4));
    db.commit();
    ask("stored", "1 4");
  }

  public void eachWayToEndATransaction() throws Exception {
    db.setAutoCommit(false);
    write(1);
    isRefused(db::commit);
    write(2);
    isRefused(() -> db.setAutoCommit(true));
    key.acquire(owner -> write(3));
    db.setAutoCommit(true);
    ask("free", "a");
    for (var end :
        List.<Fence.Action<Exception>>of(() -> db.close(), () -> db.abort(Runnable::run))) {
      db.setAutoCommit(false);
      same(true, key.once(1, owner -> write(4)));
      end.run();
      ask("free", "a");
      db.close();
      connect(source);
    }
    ask("due", "a");
    write(5);
    ask("stored", "3 5");
  }

  public void autosaveHidesTheRefusal() throws Exception {
    connect(source("autosave=always"));
    db.setAutoCommit(false);
    write(1);
    isRefused(
        () -> {
          fails("refused", () -> write(2));
          var trips = ask("proxy", "trips");
          fails("refused", () -> write(3));
          same(trips, ask("proxy", "trips"));
          write(4);
        });
    fails("refused", db::commit);
    db.setAutoCommit(true);
    ask("stored", "");
  }

  public void aCommitWithoutAnAnswer() throws Exception {
    Work<Exception> work =
        owner -> {
          ask("proxy", "hold-answer COMMIT");
          var writing =
              CompletableFuture.supplyAsync(
                  () -> fails("08007", () -> write(1)),
                  Fence.carry(task -> new Thread(task).start()));
          ask("once_stored", "1");
          revoke("a");
          ask("proxy", "cut");
          Exception unknown = writing.get();
          same(true, owner.loss().isPresent());
          throw unknown;
        };
    same(false, wordsFor(fails("08007", () -> key.acquire(work))).contains("refused"));
    db.close();
    connect(source);
    ask("proxy", "cut-before COMMIT");
    fails("08007", () -> key.once(1, owner -> write(2)));
    db.close();
    connect(source);
    db.setAutoCommit(false);
    key.once(1, owner -> write(3));
    ask("proxy", "cut-after COMMIT");
    fails("08007", db::commit);
    ask("done", "a"); // the mark went with the write
    ask("stored", "1 3");
  }

  public void onlyFinishMarksItsJob() throws Exception {
    db.setAutoCommit(false);
    Work<Exception> undone =
        owner -> {
          owner.finish(db);
          db.rollback();
          write(1);
          db.commit();
        };
    fails("not_done", () -> key.once(1, undone));
    ask("due", "a");
    key.once(
        1,
        owner -> {
          owner.finish(db);
          db.commit();
          write(2);
          db.rollback();
        });
    ask("done", "a");
  }

  public void anEnlistedTransactionMayWriteAfterTheBlock() throws Exception {
    same(false, Fence.enlist((Connection) db.unwrap(PGConnection.class)));
    db.setAutoCommit(false);
    key.once(1, owner -> same(true, Fence.enlist(db)));
    db.rollback();
    ask("due", "a");
    key.acquire(owner -> Fence.enlist(db));
    write(1);
    revoke("a");
    fails("refused", db::commit);
    ask("stored", "");
  }

  public void largeObjects() throws Exception {
    String query = "SELECT " + sql(db, "SELECT lo_from_bytea(0, 'a')") + "::oid";
    db.setAutoCommit(false);
    Blob blob = row(query).getBlob(1);
    isFencedUntilCommit(() -> blob.setBytes(1, new byte[] {'b'}));
    OutputStream stream = row(query).getBlob(1).setBinaryStream(1);
    isFencedUntilCommit(
        () -> {
          stream.write('c');
          stream.flush();
        });
    PreparedStatement statement = db.prepareStatement("SELECT ?");
    isFencedUntilCommit(
        () -> statement.setObject(1, new ByteArrayInputStream(new byte[1]), Types.BLOB));
    key.acquire(owner -> row(query).getBlob(1).setBytes(2, new byte[] {'d'}));
    db.setAutoCommit(true);
    same(
        "{ad}",
        sql(db, "SELECT array_agg(encode(lo_get(oid), 'escape')) FROM pg_largeobject_metadata"));
  }

  public void arraysAndMetadata() throws Exception {
    key.acquire(
        owner -> {
          PreparedStatement insert = db.prepareStatement("INSERT INTO note SELECT unnest(? || ?)");
          insert.setArray(1, db.createArrayOf("int4", new Integer[] {1, 2}));
          insert.setObject(2, row("SELECT ARRAY[3]").getObject(1));
          insert.execute();
          same(1, count(db.getMetaData().getColumns(null, "public", "note", null)));
        });
    ask("stored", "1 2 3");
  }

  public void wrappedTwice() throws Exception {
    same(source, Fence.followOwner(source));
    HikariDataSource outer = closing(new HikariDataSource());
    outer.setDataSource(source(""));
    outer.setMaximumPoolSize(1);
    same(outer, Fence.followOwner(outer).unwrap(HikariDataSource.class));
    connect(Fence.followOwner(outer));
    int before = ask("proxy", "trips").getAsInt();
    key.acquire(owner -> write(1));
    same(before + 3, ask("proxy", "trips").getAsInt());
    db.setAutoCommit(false);
    isFencedUntilCommit(() -> Fence.enlist(db));
    ask("stored", "1");
  }

  public void onlyCarryTakesAnOwnerToAnotherThread() throws Exception {
    ExecutorService pool = Executors.newSingleThreadExecutor();
    CompletableFuture<Void> ended = new CompletableFuture<>();
    CompletableFuture<Exception> late = new CompletableFuture<>();
    key.acquire(
        owner -> {
          same(owner, CompletableFuture.supplyAsync(Fence::current, Fence.carry(pool)).get().get());
          same(true, CompletableFuture.supplyAsync(Fence::current, pool).get().isEmpty());
          pool.execute(ended::join);
          late.completeAsync(() -> fails("refused", () -> write(1)), Fence.carry(pool));
        });
    ended.complete(null);
    same(true, late.get().getMessage().contains("Fence.unfenced"));
    pool.submit(key.enter(Duration.ZERO).orElseThrow()::close).get();
    pool.shutdown();
    write(2);
    ask("stored", "2");
  }

  public void noErrorShowsTheWriter() throws Exception {
    for (String mode : List.of("preferQueryMode=extended", "preferQueryMode=simple")) {
      connect(source(mode));
      db.setAutoCommit(false);
      isRefused(
          () -> {
            Exception refusal = fails("refused", () -> write(1));
            showsNoWriter(refusal);
            throw refusal;
          });
      db.rollback();
      key.acquire(
          owner -> {
            showsNoWriter(fails("22012", () -> sql(db, "SELECT 1 / 0")));
            showsNoWriter(fails("rolled_back", db::commit));
            write(1);
            ask("proxy", "cut-before COMMIT");
            showsNoWriter(fails("08007", db::commit));
          });
    }
  }

  void aRoleThatMayNotCallFence() throws Exception {
    db.setAutoCommit(false);
    key.once(1, owner -> sql(db, "SET LOCAL ROLE pg_signal_backend"));
    write(1);
    db.commit();
    ask("done", "a");
    isFencedUntilCommit(() -> sql(db, "SET LOCAL ROLE pg_signal_backend"));
    ask("stored", "1");
  }

  void transactionControl() {
    for (String[] row : new Gson().fromJson(order.get("texts"), String[][].class)) {
      Control control = Control.of(List.of(row[0]));
      String kind = control.kind().name().toLowerCase(Locale.ROOT);
      // Only Java refuses BEGIN, and so must tell these two apart.
      String wanted =
          row[1].equals("begin") && row[0].startsWith("SET") ? "set_transaction" : row[1];
      same(
          List.of(row[0], wanted, row.length > 2 ? row[2] : ""),
          List.of(row[0], kind, control.savepoint()));
    }
  }

  void install() throws Exception {
    db.setAutoCommit(false);
    Fence.install(db);
    db.rollback();
    same(null, sql(db, "SELECT to_regnamespace('fence')"));
    db.setAutoCommit(true);
    Fence.install(db);
    Fence.install(db);
    same("1", sql(db, "SELECT fence.fence_acquire('app', 'a') ->> 'epoch'"));
  }

  private void showsNoWriter(Exception error) {
    String writer = lease("a").writer.text;
    String either =
        "(?is).*(" + writer + "|" + HexFormat.of().formatHex(writer.getBytes(UTF_8)) + ").*";
    ((SQLException) error).forEach(one -> same(false, trace(one).matches(either)));
  }
}

package written_for_0_6_0;

import static written_for_0_6_0.Checks.URL;
import static written_for_0_6_0.Checks.ask;
import static written_for_0_6_0.Checks.connect;
import static written_for_0_6_0.Checks.createNotes;
import static written_for_0_6_0.Checks.depose;
import static written_for_0_6_0.Checks.labelOf;
import static written_for_0_6_0.Checks.same;
import static written_for_0_6_0.Checks.takeNotes;
import static written_for_0_6_0.Checks.thrown;

import fencedb.Fence;
import fencedb.FenceException;
import fencedb.FenceException.Contended;
import fencedb.FenceException.Refused;
import fencedb.FenceException.Unavailable;
import fencedb.Key;
import fencedb.Leader;
import fencedb.Owner;
import fencedb.Work;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;
import org.postgresql.ds.PGSimpleDataSource;

/**
 * Uses every public name of fence-core 0.6.0, and passes on that release. Never adapt it to a later
 * one. It installs the SQL edition if the database has no Fence.
 */
final class OnJdbc {
  private static final Duration MINUTE = Duration.ofMinutes(1);
  private static final Duration HOUR = Duration.ofHours(1);
  private final Fence fence;
  private final Fence rival;
  private final DataSource source;

  private OnJdbc(Fence fence, Fence rival) {
    var plain = new PGSimpleDataSource();
    plain.setUrl(URL);
    this.fence = fence;
    this.rival = rival;
    source = Fence.followOwner(plain);
  }

  public static void main(String[] arguments) throws Exception {
    if (ask("SELECT to_regnamespace('fence')") == null) {
      try (var db = connect()) {
        Fence.install(db);
      }
    }
    createNotes();
    Fence.Connector connector = Checks::connect;
    var fence = new Fence(connector, HOUR, "first");
    try (fence;
        var rival = new Fence(connector)) {
      var program = new OnJdbc(fence, rival);
      program.own();
      program.lose();
      program.runJobs();
      program.enlist();
      program.lead();
    }
    thrown(Unavailable.class, () -> fence.key("app", "closed").acquire(Owner::progress));
    expire();
    System.out.println("done");
  }

  private static void write(Connection db, String note) throws SQLException {
    try (var insert = db.prepareStatement("INSERT INTO hooked VALUES (?)")) {
      insert.setString(1, note);
      same(1, insert.executeUpdate());
    }
  }

  private void write(String note) throws SQLException {
    try (var db = source.getConnection()) {
      write(db, note);
    }
  }

  private void own() throws Exception {
    Key key = fence.key("app", "report").waitFor(MINUTE).maxStall(HOUR).maxHold(HOUR);
    Fence.Call<Optional<Owner>, RuntimeException> current = Fence::current;
    Executor threads = Fence.carry(task -> new Thread(task).start());
    key.acquire(
        owner -> {
          owner.progress();
          owner.sleep(Duration.ofMillis(1));
          same("first", labelOf("app", "report"));
          same(true, key.toString().contains("report") && owner.toString().contains("report"));
          same(Optional.empty(), owner.loss());
          same(Optional.empty(), Fence.unfenced(current));
          same(Optional.of(owner), CompletableFuture.supplyAsync(current::call, threads).get());
          key.acquire(joined -> same(1L, joined.epoch()));
          Contended busy =
              thrown(Contended.class, () -> rival.key("app", "report").acquire(Owner::progress));
          same("ZF016", busy.code());
          same(false, busy.isFailoverWait());
        });
    same(Optional.empty(), Fence.current());
    try (Key.Entry entry = key.enter(Duration.ZERO).orElseThrow()) {
      same(2L, entry.owner().epoch());
      same(Optional.of(entry.owner()), Fence.current());
    }
    key.enter(HOUR).orElseThrow().close();
    same(Optional.empty(), key.enter(HOUR));
  }

  private void lose() throws SQLException {
    Fence.Action<SQLException> unfenced = () -> write("unfenced");
    unfenced.run();
    // The block reports the loss in place of a failed check, so the checks come after it.
    var error = new CompletableFuture<SQLException>();
    var loss = new CompletableFuture<Refused>();
    Work<SQLException> work =
        owner -> {
          write("owned");
          depose("app", "lost");
          error.complete(thrown(SQLException.class, () -> write("late")));
          loss.complete(owner.loss().orElseThrow());
          Fence.unfenced(unfenced);
        };
    FenceException refusal = thrown(Refused.class, () -> fence.key("app", "lost").acquire(work));
    same("owned unfenced unfenced", takeNotes());
    same(List.of("ZF003", "ZF003"), List.of(refusal.code(), loss.join().code()));
    same(true, error.join().getCause() instanceof Refused);
  }

  private void runJobs() throws SQLException {
    Key ticking = fence.key("jobs", "ticking");
    thrown(
        SQLException.class,
        () ->
            ticking.once(
                7,
                owner -> {
                  throw new SQLException("before any write");
                }));
    same(true, ticking.once(7, owner -> write("due")));
    same(false, ticking.once(7, owner -> write("skipped")));
    Work<SQLException> finishing =
        owner -> {
          try (var db = source.getConnection()) {
            db.setAutoCommit(false);
            write(db, "finished");
            owner.finish(db);
            db.commit();
          }
          throw new SQLException("after the commit");
        };
    thrown(SQLException.class, () -> ticking.once(8, finishing));
    same(false, ticking.once(8, owner -> finishing.run(owner)));
    same(true, fence.key("jobs", "hourly").once(HOUR, owner -> write("hourly")));
    same(false, fence.key("jobs", "hourly").once(HOUR, owner -> write("skipped")));
    same("due finished hourly", takeNotes());
  }

  private void enlist() throws SQLException {
    try (var db = source.getConnection();
        var plain = connect()) {
      db.setAutoCommit(false);
      fence
          .key("app", "kept")
          .acquire(owner -> same(true, Fence.enlist(db) && !Fence.enlist(plain)));
      same("first", labelOf("app", "kept"));
      db.commit();
    }
    rival.key("app", "kept").waitFor(MINUTE).acquire(owner -> same(2L, owner.epoch()));
  }

  private void lead() throws Exception {
    var term = new CompletableFuture<Owner>();
    Leader leader = fence.key("app", "leader").leader(term::complete);
    try (leader) {
      same(OptionalLong.of(term.get(1, TimeUnit.MINUTES).epoch()), leader.epoch());
      same(true, leader.isLeader());
    }
    same(OptionalLong.empty(), leader.epoch());
    same(false, leader.isLeader());
  }

  private static void expire() {
    Duration lease = Duration.ofMillis(500);
    try (var fence = new Fence(Checks::connect, lease, null)) {
      for (Key key :
          List.of(
              fence.key("app", "stalled").maxStall(lease),
              fence.key("app", "held").maxHold(lease))) {
        Work<InterruptedException> hang = owner -> owner.sleep(ChronoUnit.FOREVER.getDuration());
        thrown(Refused.class, () -> key.waitFor(MINUTE).acquire(hang));
      }
    }
  }
}

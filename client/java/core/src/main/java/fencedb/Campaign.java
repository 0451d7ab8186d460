package fencedb;

import fencedb.Channel.Answer;
import fencedb.FenceException.Contended;
import fencedb.FenceException.Unavailable;
import fencedb.Waiters.Waiter;
import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * Polls for a queue of calls that wait for one key, and gives each win to the first of them. The
 * polls run on a channel's thread, so a call can leave at any time without ending a statement.
 */
final class Campaign {
  private static final String WHO = "?, ?, " + Secret.PLACEHOLDER;
  private static final String CAMPAIGN = "fence.fence_campaign(" + WHO + ", ?, ?)";
  private static final String ONCE = "fence.fence_once(" + WHO + ", ?::bigint, ?::bigint, ?, ?, ?)";

  /**
   * Makes a poll resign if it loses. A volatile function in FROM runs once, and only CASE fixes the
   * order of evaluation. Citus needs no other form, because it forwards no poll of this client.
   */
  private static final String TRY =
      "(SELECT answer FROM %s AS answer WHERE CASE WHEN answer->'position' IS NULL THEN true"
          + (" ELSE fence.fence_resign(" + WHO + ") IS NOT NULL END)");

  /**
   * The call of fence_once never runs. A Fence older than 0.4.0 lacks that function, so there every
   * poll fails before it writes, and the check costs no round trip.
   */
  private static final String UNLESS_TOO_OLD =
      " WHERE true OR fence.fence_once(NULL, NULL, NULL) IS NULL";

  /** Ends when no call is left, and the first attempt to resign has been made. */
  final CompletableFuture<Boolean> ended = new CompletableFuture<>();

  private final Session session;
  private final Request request;
  private final Name name;
  private final long began = Clock.now();

  // The monitor of session.waiters guards these.
  private final Deque<Waiter> queue = new ArrayDeque<>();
  private @Nullable FenceException outcome;
  private Runnable cancelPause = () -> {};
  private boolean polling;
  private boolean woken;
  private boolean placed; // The writer is in the line, or owns the key.

  // Only the key's tasks use these, and they run one at a time.
  private Secret writer = Secret.newWriter();
  private boolean inDoubt; // A poll of this writer got no answer.
  private boolean answered;
  private boolean over;
  private long position;
  private long movedAt = began;
  private @Nullable Waiter logged;
  private boolean loggedFailover;

  Campaign(Session session, Request request) {
    this.session = session;
    this.request = request;
    this.name = request.name();
  }

  boolean serves(Request other) {
    return request.waitFor() > 0
        && other.waitFor() > 0
        && Objects.equals(request.schedule(), other.schedule());
  }

  void add(Waiter waiter) {
    queue.add(waiter);
    if (queue.size() == 1) {
      outcome = null;
      wake();
    }
  }

  void wake() {
    woken = true;
    if (!polling) {
      pollAfter(0);
    }
  }

  /** Ends a wait with the last outcome, unless there is none yet or its own poll is under way. */
  void expire(Waiter waiter) {
    synchronized (session.waiters) {
      if (outcome != null && !(polling && waiter.equals(queue.peek()))) {
        leave(waiter, outcome);
      }
    }
  }

  /** Does nothing if the waiter already has its result. */
  void leave(Waiter waiter, FenceException error) {
    synchronized (session.waiters) {
      if (queue.remove(waiter) && waiter.result().completeExceptionally(error) && queue.isEmpty()) {
        wake();
      }
    }
  }

  boolean isResigning() {
    synchronized (session.waiters) {
      return queue.isEmpty() && placed;
    }
  }

  void close() {
    fail(waiter -> true, Channel.closedError());
  }

  private void fail(Predicate<Waiter> which, FenceException error) {
    queue.stream().filter(which).toList().forEach(waiter -> leave(waiter, error));
  }

  private void pollAfter(long pause) {
    cancelPause.run();
    cancelPause = session.calls.after(pause, name, this::poll);
  }

  private void poll(Channel channel) {
    Waiter first;
    synchronized (session.waiters) {
      first = queue.peek();
      if (first == null) {
        end();
        return;
      }
      polling = true;
      woken = false;
    }
    try {
      Answer answer = send(first, channel);
      if (answer.is("owned") && Clock.now() - answer.sentAt() > session.timing.renewalInterval()) {
        answer = send(first, channel); // A winner's poll renews its lease.
      }
      session.outage.succeeded(this);
      settle(answer);
    } catch (FenceException e) {
      settle(e);
    } finally {
      goOn();
    }
  }

  private Answer send(Waiter first, Channel channel) {
    session.open(channel);
    long deadline = session.timing.callDeadline();
    long lease = Timing.millis(session.timing.lease());
    long unanswered = channel.unanswered();
    Request.Schedule job = request.schedule();
    List<Object> who = List.of(name.namespace(), name.key(), writer);
    List<@Nullable Object> values = new ArrayList<>(who);
    if (job == null) {
      Collections.addAll(values, lease, session.label);
    } else {
      long waited = (Clock.now() - first.began()) / Timing.MILLISECOND;
      Collections.addAll(values, job.tick(), job.minIntervalMillis(), lease, session.label, waited);
    }
    String call = job == null ? CAMPAIGN : ONCE;
    boolean isTry = request.waitFor() == 0;
    if (isTry) {
      call = TRY.formatted(call);
      values.addAll(who);
    }
    String members = "SELECT * FROM pg_catalog.jsonb_each_text(" + call + ")" + UNLESS_TOO_OLD;
    try {
      Answer answer = channel.query(deadline, members, values.toArray());
      synchronized (session.waiters) {
        answered = true;
        placed = !isTry || answer.is("owned");
      }
      return answer;
    } finally {
      inDoubt |= channel.unanswered() > unanswered;
    }
  }

  private void settle(Answer answer) {
    if (position != answer.number("position")) {
      position = answer.number("position");
      movedAt = Clock.now();
    }
    synchronized (session.waiters) {
      Waiter first = queue.peek();
      if (first == null) {
        return;
      }
      if (answer.is("owned")) {
        var lease = new Lease(session, first.request(), writer, answer);
        lease.start();
        serveFirst(Optional.of(lease), answer);
        outcome = new Contended("key " + name + " is held by " + Text.quoted(session.label), false);
      } else if (answer.values().getOrDefault("state", "busy").equals("busy")) {
        outcome = new Contended("key " + name + " " + obstacle(answer), answer.is("failover"));
        logWait(first, answer);
      } else {
        serveFirst(Optional.empty(), answer);
        outcome = null; // The next call began later, so its interval may have passed.
        woken = true;
      }
    }
  }

  private void settle(FenceException error) {
    synchronized (session.waiters) {
      outcome = error;
      if (session.dialer.isRefusedTooLong(began)) {
        fail(
            waiter -> true,
            new Unavailable(
                "logins have been refused for ten leases: " + error.getMessage(),
                error.code(),
                error.getCause()));
      }
      fail(waiter -> waiter.remaining() <= 0 || !outlasts(waiter.request(), error), error);
      if (queue.isEmpty()) {
        return;
      }
    }
    session.outage.failed(this, error);
  }

  private boolean outlasts(Request call, FenceException error) {
    if (answered || call.role() == Request.Role.PROVEN_LEADER) {
      return true;
    }
    // To an endless wait, a mistyped address would look like a key that is never free.
    return error instanceof Unavailable
        && (session.dialer.hasConnected() || call.leads() || call.waitFor() < Timing.FOREVER);
  }

  private void serveFirst(Optional<Lease> lease, Answer answer) {
    writer = Secret.newWriter();
    placed = false;
    inDoubt = false;
    queue.remove().result().complete(new Waiters.Result(lease, answer));
  }

  private void goOn() {
    synchronized (session.waiters) {
      if (outcome != null) {
        fail(waiter -> waiter.remaining() <= 0, outcome);
      }
      polling = false;
      if (queue.isEmpty()) {
        end();
      } else if (woken) {
        pollAfter(0);
      } else if (session.waiters.holds(name)) {
        pollAfter(Timing.LONGEST_POLL_PAUSE); // The release will wake it.
      } else {
        pollAfter(Timing.pollPause(Math.max(position, 1), Clock.now() - movedAt));
      }
    }
  }

  private void end() {
    if (over) {
      return;
    }
    over = true;
    session.waiters.remove(name, this);
    session.outage.givenUp(this);
    if (placed || inDoubt) {
      Release.resign(session, name, writer, inDoubt, ended);
    } else {
      ended.complete(true);
    }
  }

  private void logWait(Waiter first, Answer answer) {
    boolean failover = answer.is("failover");
    boolean leads = first.request().leads();
    boolean isDue = (leads && failover) || Clock.now() - first.began() >= Timing.UNLOGGED_WAIT;
    if (isDue && (!first.equals(logged) || (failover && !loggedFailover))) {
      logged = first;
      loggedFailover = failover;
      session.log.event(
          leads && !failover ? Level.INFO : Level.WARNING,
          "waiting",
          "is waiting for key " + name + ", which " + obstacle(answer),
          null);
    }
  }

  private static String obstacle(Answer answer) {
    if (answer.is("failover")) {
      return "cannot be taken for another %s after a failover; see the setting failover_wait"
          .formatted(Text.seconds(answer.number("remaining_ms") * Timing.MILLISECOND));
    }
    String label = answer.values().get("label");
    return label == null
        ? "is held or awaited by another caller"
        : "is held by " + Text.quoted(label);
  }
}

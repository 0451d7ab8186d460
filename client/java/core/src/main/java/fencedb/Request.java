package fencedb;

import java.time.LocalDate;
import org.jspecify.annotations.Nullable;

/** What a call asks for. Only a job has a schedule. */
record Request(
    Name name, long waitFor, long maxStall, long maxHold, @Nullable Schedule schedule, Role role) {
  /** When a job is due. */
  record Schedule(@Nullable Long tick, @Nullable Long minIntervalMillis) {
    private static final long DAY = 86_400;
    // A lower tick is more likely to be a counter than a date.
    private static final long FIRST_DATED = 1_000_000_000;
    private static final long LAST_DATED = LocalDate.of(9999, 12, 31).toEpochDay() * DAY;

    /** Names a run of the job in a message. */
    String describe(Name name) {
      return (tick == null ? "the run" : named(tick)) + " of " + name;
    }

    /** Adds the date to a tick that is a midnight in UTC. */
    private static String named(long tick) {
      boolean isDate = tick >= FIRST_DATED && tick <= LAST_DATED && tick % DAY == 0;
      return "tick " + tick + (isDate ? " (" + LocalDate.ofEpochDay(tick / DAY) + ")" : "");
    }

    /** Gives the reason for an answer of fence_once that skips the job. */
    String whyNotDue(Channel.Answer answer) {
      String stored = answer.values().get("tick");
      if ("overtaken".equals(answer.values().get("state"))) {
        return "the later " + named(answer.number("tick")) + " is done";
      }
      return minIntervalMillis == null || String.valueOf(tick).equals(stored)
          ? "it is done"
          : "it last ran less than "
              + Text.seconds(minIntervalMillis * Timing.MILLISECOND)
              + " ago";
    }
  }

  enum Role {
    CALL,
    NEW_LEADER,
    /** It has had a term, so its setup is right and any error of the database will pass. */
    PROVEN_LEADER
  }

  boolean leads() {
    return role != Role.CALL;
  }

  Request as(Role role) {
    return new Request(name, waitFor, maxStall, maxHold, schedule, role);
  }
}

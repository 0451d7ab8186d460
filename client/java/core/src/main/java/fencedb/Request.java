package fencedb;

import org.jspecify.annotations.Nullable;

/** What a call asks for. Only a job has a schedule. */
record Request(
    Name name, long waitFor, long maxStall, long maxHold, @Nullable Schedule schedule, Role role) {
  /** When a job is due. */
  record Schedule(@Nullable Long tick, @Nullable Long minIntervalMillis) {
    /** Names a run of the job in a message. */
    String describe(Name name) {
      return (tick == null ? "the run" : "tick " + tick) + " of " + name;
    }

    /** Gives the reason for an answer of fence_once that skips the job. */
    String whyNotDue(Channel.Answer answer) {
      String stored = answer.values().get("tick");
      if ("overtaken".equals(answer.values().get("state"))) {
        return "the later tick " + stored + " is done";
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

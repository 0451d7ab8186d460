package fencedb;

import org.jspecify.annotations.Nullable;

/** What a call asks for. Only a job has a schedule. */
record Request(
    Name name, long waitFor, long maxStall, long maxHold, @Nullable Schedule schedule, Role role) {
  /** When a job is due. */
  record Schedule(@Nullable Long tick, @Nullable Long minIntervalMillis) {}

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

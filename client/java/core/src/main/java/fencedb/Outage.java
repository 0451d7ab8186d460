package fencedb;

import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Logs the start, course and end of a time in which campaigns, renewals or releases fail. */
final class Outage {
  private final Log log;
  private final Dialer dialer;
  private final Set<Object> failing = new HashSet<>();
  private final Set<String> loggedCodes = ConcurrentHashMap.newKeySet();
  private long began;
  private long reminder;

  Outage(Log log, Dialer dialer) {
    this.log = log;
    this.dialer = dialer;
  }

  /** Whether one has begun and not ended. This takes no lock, because a logger may block. */
  boolean isKnown() {
    return !loggedCodes.isEmpty();
  }

  /** Notes the failure of something that will be tried again. */
  synchronized void failed(Object what, FenceException error) {
    failing.add(what);
    boolean begins = !isKnown();
    boolean isNews = loggedCodes.add(String.valueOf(error.code()));
    if (begins) {
      began = Clock.now();
      reminder = Timing.nextReminder(0);
      log.warn(
          "outage",
          "cannot use " + dialer.database() + ", and keeps trying: " + error.getMessage());
      return;
    }
    long duration = Clock.now() - began;
    if (isNews || duration >= reminder) {
      log.warn(
          "outage-continues",
          "still cannot use %s after %s: %s"
              .formatted(dialer.database(), Text.seconds(duration), error.getMessage()));
    }
    while (duration >= reminder) {
      reminder = Timing.nextReminder(reminder);
    }
  }

  synchronized void succeeded(Object what) {
    failing.remove(what);
    if (failing.isEmpty() && isKnown()) {
      loggedCodes.clear();
      log.warn(
          "outage-ended",
          "can use " + dialer.database() + " again after " + Text.seconds(Clock.now() - began));
    }
  }

  /** This says nothing about the database, so only the next success ends the outage. */
  synchronized void givenUp(Object what) {
    failing.remove(what);
  }
}

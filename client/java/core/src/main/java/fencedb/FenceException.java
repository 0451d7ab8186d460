package fencedb;

import org.jspecify.annotations.Nullable;

/** An error of Fence. If it is of no subclass, a retry is unlikely to help or may write twice. */
public class FenceException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** The SQLSTATE. */
  private final @Nullable String code;

  FenceException(String message, @Nullable String code, @Nullable Throwable cause) {
    super(message, cause);
    this.code = code;
  }

  /**
   * Returns the error's SQLSTATE. With {@code 08007}, the outcome of a commit is unknown.
   *
   * @return a code such as {@code ZF001}, or null if the database has reported none
   */
  public @Nullable String code() {
    return code;
  }

  /** The key is lost. Stop the work, and do not retry its write. */
  public static final class Refused extends FenceException {
    private static final long serialVersionUID = 1;

    Refused(String message, @Nullable String code, @Nullable Throwable cause) {
      super(message, code, cause);
    }
  }

  /** The key did not become free within the wait, so the work has not begun. */
  public static final class Contended extends FenceException {
    private static final long serialVersionUID = 1;

    /** Whether the key waits after a failover. */
    private final boolean failoverWait;

    /** Whether the call was made inside a block of its own key. */
    private final boolean heldByCaller;

    Contended(String message, @Nullable String code, @Nullable Throwable cause) {
      super(message, code, cause);
      this.failoverWait = false;
      this.heldByCaller = false;
    }

    Contended(String message, boolean failoverWait) {
      super(message, "ZF016", null);
      this.failoverWait = failoverWait;
      this.heldByCaller = false;
    }

    /** Says of a busy key that the caller itself holds it. */
    Contended(Contended busy) {
      super(busy.getMessage() + "; the caller itself holds the key", busy.code(), busy.getCause());
      this.failoverWait = busy.failoverWait;
      this.heldByCaller = true;
    }

    /**
     * Tells the wait after a failover from a key that has another owner.
     *
     * @return true if no process can take the key yet, so that none may be doing the work
     */
    public boolean isFailoverWait() {
      return failoverWait;
    }

    /**
     * Tells whether the call was made inside a block of the same key, or in a transaction that
     * outlasts one. That is usually a mistake, because the same call can never get the key.
     *
     * @return true if the caller itself holds the key
     */
    public boolean isHeldByCaller() {
      return heldByCaller;
    }
  }

  /** The database cannot be used for now, or the {@link Fence} is closed. */
  public static final class Unavailable extends FenceException {
    private static final long serialVersionUID = 1;

    Unavailable(String message, @Nullable String code, @Nullable Throwable cause) {
      super(message, code, cause);
    }
  }
}

package fencedb.spring;

import org.springframework.dao.OptimisticLockingFailureException;

/**
 * An entity that was loaded before the key cannot be brought up to date, so the work has not begun.
 * A caller's transaction is marked for rollback. Answer a request with the HTTP status 409, or
 * repeat it in a new session.
 */
public final class StaleObject extends OptimisticLockingFailureException {
  private static final long serialVersionUID = 1;

  StaleObject(String entity, Object id, String problem) {
    super(
        "the entity " + entity + " with the ID " + id + " is from before the key, and " + problem);
  }
}

package fencedb;

/**
 * The application's code that runs as the owner of a key.
 *
 * @param <E> the checked exception that it may throw
 */
@FunctionalInterface
public interface Work<E extends Throwable> {
  /**
   * Does the work.
   *
   * @param owner the key's owner, which is current on this thread
   * @throws E if the work fails
   */
  void run(Owner owner) throws E;
}

package fencedb.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.function.Supplier;
import org.hibernate.SessionEventListener;
import org.hibernate.engine.spi.SessionImplementor;

/**
 * An entity's changed collections and other mutable values are replaced, but the caller may still
 * hold the old ones. Hibernate would ignore a change to those, so this fails the next flush
 * instead.
 */
@SuppressWarnings("serial") // Hibernate does not serialize a session's listeners.
final class ReplacedValues implements SessionEventListener {
  private record Watch(String property, Supplier<Object> state, Object whenReplaced) {}

  private final List<Watch> watches = new ArrayList<>();

  void watch(String property, Supplier<Object> state) {
    watches.add(new Watch(property, state, state.get()));
  }

  void checkAtEachFlush(SessionImplementor session) {
    if (!watches.isEmpty()) {
      session.addEventListeners(this);
    }
  }

  @Override
  public void flushStart() {
    for (Watch watch : watches) {
      if (!watch.whenReplaced.equals(watch.state.get())) {
        throw new IllegalStateException(
            "a change to "
                + watch.property
                + " would be lost, because Fence has replaced that outdated value when it took a"
                + " key; get it from the entity again before you change it");
      }
    }
  }
}

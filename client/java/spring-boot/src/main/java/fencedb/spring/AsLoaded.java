package fencedb.spring;

import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.EntityEntryExtraState;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.jpa.event.spi.CallbackType;
import org.jspecify.annotations.Nullable;

/**
 * An entity as the application has received it. Hibernate's own loaded state is from before the
 * callbacks, so it cannot tell their results from the caller's changes.
 */
final class AsLoaded implements EntityEntryExtraState {
  private @Nullable Object @Nullable [] loadedState;
  private @Nullable Snapshot snapshot;
  private @Nullable EntityEntryExtraState next;

  static void note(SessionImplementor session, Object entity) {
    EntityEntry entry = session.getPersistenceContextInternal().getEntry(entity);
    if (entry != null) {
      note(
          entry,
          hasCallback(session, entity)
              ? Snapshot.of(new States(session), entry.getPersister(), entity)
              : null);
    }
  }

  static void note(EntityEntry entry, @Nullable Snapshot snapshot) {
    AsLoaded note = entry.getExtraState(AsLoaded.class);
    if (note == null) {
      note = new AsLoaded();
      entry.addExtraState(note);
    }
    note.loadedState = entry.getLoadedState();
    note.snapshot = snapshot;
  }

  /** Hibernate's registry also knows the callbacks of listeners, embedded objects and XML. */
  static boolean hasCallback(SessionImplementor session, Object entity) {
    var callbacks = session.getFactory().getEventEngine().getCallbackRegistry();
    return callbacks.hasRegisteredCallbacks(entity.getClass(), CallbackType.POST_LOAD);
  }

  /** Returns what the callbacks have left, or null if none has run, as for a new entity. */
  static @Nullable Snapshot snapshot(EntityEntry entry) {
    AsLoaded note = entry.getExtraState(AsLoaded.class);
    return note == null ? null : note.snapshot;
  }

  /** Whether the session has inserted or updated the row, which replaces the loaded state. */
  @SuppressWarnings("ReferenceEquality")
  static boolean isWritten(EntityEntry entry) {
    AsLoaded note = entry.getExtraState(AsLoaded.class);
    return note == null || note.loadedState != entry.getLoadedState();
  }

  @Override
  public void addExtraState(EntityEntryExtraState state) {
    if (next == null) {
      next = state;
    } else {
      next.addExtraState(state);
    }
  }

  @Override
  public <T extends EntityEntryExtraState> @Nullable T getExtraState(Class<T> type) {
    if (next == null) {
      return null;
    }
    return type.isInstance(next) ? type.cast(next) : next.getExtraState(type);
  }
}

package fencedb.spring;

import fencedb.spring.Snapshot.Property;
import java.lang.reflect.Field;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.IdentityHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.BeanUtils;
import org.springframework.util.ReflectionUtils;

/**
 * The values that a {@code @PostLoad} callback may have computed from changed rows. They are taken
 * from a copy, because a callback that runs again may add to its earlier result. As for a column,
 * three values decide: as it was after the load, as the entity holds it, and as the copy has it.
 */
final class DerivedValues {
  private final States states;
  private final LoadedEntity one;
  private final Snapshot held;
  private final Snapshot fresh;
  private final Snapshot before;
  private final boolean hasRun;

  private DerivedValues(States states, LoadedEntity one, Object copy) {
    this.states = states;
    this.one = one;
    held = Snapshot.of(states, one.persister, one.entity);
    fresh = Snapshot.of(states, one.persister, copy);
    Snapshot noted = AsLoaded.snapshot(one.entry);
    hasRun = noted != null;
    before = noted != null ? noted : Snapshot.ofNew(one.persister);
  }

  /** Returns the assignments to make, or throws {@link StaleObject}. It changes no entity. */
  static List<Runnable> plan(States states, List<LoadedEntity> entities, Copies copies) {
    List<Runnable> assignments = new ArrayList<>();
    for (LoadedEntity one : affected(states, entities)) {
      if (!one.isHidden() && AsLoaded.hasCallback(one.session, one.entity)) {
        try (Copies alone = copies.alone()) {
          Object copy = one.copyIn(alone);
          var values = new DerivedValues(states, one, copy);
          values.held.properties().forEach((i, now) -> values.planProperty(i, now, alone, copy));
          values.held.transients().keySet().forEach(field -> values.planField(field, assignments));
          assignments.add(() -> AsLoaded.note(one.entry, values.fresh));
        }
      }
    }
    return assignments;
  }

  private void planProperty(int index, Property now, Copies alone, Object copy) {
    Property wanted = fresh.properties().get(index);
    if (wanted == null || one.isVersion(index)) {
      return; // No callback has fetched this lazy property, or the version is to stay.
    }
    Property base = baseOf(index, now);
    String name = one.persister.getPropertyNames()[index];
    if (one.takes(index) || (!now.isSame(wanted) && now.isSame(base))) {
      // The copy's object takes the old one's place, and must not lead to other copies.
      if (!now.hasTransientsOf(wanted)
          && (one.persister.getPropertyTypes()[index].isCollectionType()
              || !wanted.transients().values().stream().allMatch(DerivedValues::isPlain))) {
        throw stale(name);
      }
      one.take(index, alone, copy);
    } else if (!now.isSame(wanted)) {
      boolean isOnlyCallers =
          alone.rounding.isStoredAs(one.columnsOf(index), base.state(), wanted.state())
              && (wanted.hasTransientsOf(now) || (hasRun && wanted.hasTransientsOf(base)));
      if (!isOnlyCallers) {
        throw stale(name);
      }
    }
  }

  /** Once the session has written the row, only a change since then is unsaved. */
  private Property baseOf(int index, Property now) {
    Property noted = before.properties().get(index);
    if (noted != null && !AsLoaded.isWritten(one.entry)) {
      return noted;
    }
    Object[] loaded = one.entry.getLoadedState();
    Object state =
        loaded == null
            ? now.state()
            : states.of(one.persister.getPropertyTypes()[index], loaded[index]);
    return new Property(state, noted == null ? Map.of() : noted.transients());
  }

  private void planField(Field field, List<Runnable> assignments) {
    Object now = held.transients().get(field);
    Object wanted = fresh.transients().get(field);
    Object base = before.transients().get(field);
    if (Objects.deepEquals(now, wanted) || (hasRun && Objects.deepEquals(base, wanted))) {
      return;
    } else if (!isPlain(wanted) || !Objects.deepEquals(now, base)) {
      throw stale(field.getName());
    }
    assignments.add(() -> ReflectionUtils.setField(field, one.entity, wanted));
  }

  private StaleObject stale(String field) {
    return one.stale(
        "@PostLoad may have computed its field "
            + field
            + " from rows that have changed; compute that value after you have taken the key");
  }

  private static boolean isPlain(@Nullable Object value) {
    return value == null || BeanUtils.isSimpleValueType(value.getClass());
  }

  /** Returns the changed entities, and those that refer to one, directly or through others. */
  private static Set<LoadedEntity> affected(States states, List<LoadedEntity> entities) {
    var referrers = new IdentityHashMap<Object, List<LoadedEntity>>();
    for (LoadedEntity one : entities) {
      Object[] values = one.persister.getValues(one.entity);
      for (int i : Copies.properties(one.persister, values)) {
        states.forEachEntity(
            one.persister.getPropertyTypes()[i],
            values[i],
            target -> referrers.computeIfAbsent(target, _ -> new ArrayList<>()).add(one));
      }
    }
    Set<LoadedEntity> found = new LinkedHashSet<>();
    Deque<LoadedEntity> open = new ArrayDeque<>();
    entities.stream().filter(LoadedEntity::hasChanged).forEach(open::add);
    while (!open.isEmpty()) {
      LoadedEntity one = open.remove();
      if (found.add(one)) {
        open.addAll(referrers.getOrDefault(one.entity, List.of()));
      }
    }
    return found;
  }
}

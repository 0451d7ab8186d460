package fencedb.spring;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.hibernate.collection.spi.PersistentCollection;
import org.springframework.util.ReflectionUtils;

/**
 * The collections that one entity keeps through its refresh. Hibernate detaches those that it finds
 * in the entity, and gives the others back to it. That is undocumented, so EntityCases tests it.
 */
final class KeptCollections {
  private record Slot(Object holder, Field field, PersistentCollection<?> many) {
    boolean missesAnElement() {
      Object keys = many.wasInitialized() && many instanceof Map<?, ?> map ? map.keySet() : many;
      return many.wasInitialized()
          && keys instanceof Set<?> set
          && !set.stream().allMatch(set::contains);
    }
  }

  private final List<Slot> slots = new ArrayList<>();

  /** Finds the collection's field, because an application's setter may not accept null. */
  @SuppressWarnings("ReferenceEquality")
  void add(Object holder, PersistentCollection<?> many) {
    ReflectionUtils.doWithFields(
        holder.getClass(),
        field -> slots.add(new Slot(holder, field, many)),
        field ->
            !holder.getClass().isRecord() // Its fields cannot be written.
                && !Modifier.isStatic(field.getModifiers())
                && field.trySetAccessible()
                && ReflectionUtils.getField(field, holder) == many);
  }

  /** Gives up the sets and maps in which a refreshed element has another hash code or order. */
  boolean dropBroken() {
    return slots.removeIf(Slot::missesAnElement);
  }

  void hideDuring(Runnable refresh) {
    slots.forEach(slot -> ReflectionUtils.setField(slot.field, slot.holder, null));
    try {
      refresh.run();
    } finally {
      // Hibernate fills neither an old embedded object nor an entity whose refresh has failed.
      slots.forEach(slot -> ReflectionUtils.setField(slot.field, slot.holder, slot.many));
    }
  }
}

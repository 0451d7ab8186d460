#include "pg_ext/state/policy_store.h"

#include "pg_ext/base/settings.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "utils/inval.h"
}

namespace fence {

namespace {

// Invalid under policy local.
ItemPointerData find_policy_row() {
  ItemPointerData place{};
  find_current_row(
      relations().policy, [](IndexScan*) {}, [&](TupleTableSlot* row) { place = row->tts_tid; });
  return place;
}

}  // namespace

bool under_quorum() {
  static uint64_t known_since = 0;
  static bool known = false;
  if (!is_current(Layer::cache_policy, known_since)) {
    const uint64_t before = settings_generation();
    const ItemPointerData row = find_policy_row();
    known = ItemPointerIsValid(&row);
    known_since = before;
  }
  return known;
}

void write_policy(Policy policy) {
  hold_table_for(relations().policy.table, ShareRowExclusiveLock, settings.commit_wait);
  const ItemPointerData row = find_policy_row();
  if (ItemPointerIsValid(&row) == (policy == Policy::quorum)) {
    return;
  }
  RowWriter table(relations().policy);
  if (policy == Policy::quorum) {
    lock_namespace_rules();
    Datum name = text_datum(policy_name(policy));
    bool is_null = false;
    table.store({}, &name, &is_null);
  } else {
    table.remove(row);
  }
  CacheInvalidateRelcacheByRelid(relations().policy.table);
  table.end();
}

}  // namespace fence

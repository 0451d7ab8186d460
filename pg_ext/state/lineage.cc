#include "pg_ext/state/lineage.h"

#include "core/base/layer.h"
#include "pg_ext/call/evidence.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/state/subscription.h"
#include "pg_ext/state/term_store.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "access/xlog.h"
#include "utils/inval.h"
#include "utils/uuid.h"
}

namespace fence {

namespace {

// The columns of fence_internal.lineage, in its order (sql/pg/state/tables.sql).
enum Column {
  column_generation,
  column_install,
  column_system_identifier,
  column_database,
  column_timeline,
  column_accepted_from,
  column_entry_partitions,
  column_count
};
static_assert(column_count == lineage_columns, "as many as the table has");

const Reason subscriber = {
    Code::lineage_changed,
    "Fence refuses writes because this database is a subscriber and has not been adopted",
    "stop the publisher's writers, wait until the subscription has caught up, then run SELECT "
    "fence.fence_adopt()"};

Whereabouts known;
uint64_t known_since = 0;  // right as of that many changes

LineageRow row_of(TupleTableSlot* slot) {
  slot_getallattrs(slot);
  LineageRow row;
  row.generation = DatumGetInt64(slot->tts_values[column_generation]);
  std::memcpy(row.identity.install, DatumGetUUIDP(slot->tts_values[column_install])->data,
              sizeof row.identity.install);
  row.identity.system_identifier =
      static_cast<uint64_t>(DatumGetInt64(slot->tts_values[column_system_identifier]));
  row.identity.database = DatumGetObjectId(slot->tts_values[column_database]);
  row.timeline = static_cast<uint32_t>(DatumGetInt32(slot->tts_values[column_timeline]));
  if (!slot->tts_isnull[column_accepted_from]) {
    row.accepted_from =
        static_cast<uint32_t>(DatumGetInt32(slot->tts_values[column_accepted_from]));
  }
  row.entry_partitions = DatumGetInt32(slot->tts_values[column_entry_partitions]);
  return row;
}

// The rows of the greatest generation, in the memory of the call.
struct Rows {
  LineageRow* all = nullptr;
  int count = 0;
  int capacity = 0;

  void add(const LineageRow& row) {
    if (count > 0 && row.generation != all[0].generation) {
      if (row.generation < all[0].generation) {
        return;
      }
      count = 0;
    }
    if (count == capacity) {
      capacity = capacity == 0 ? 8 : capacity * 2;
      const Size size = sizeof *all * static_cast<size_t>(capacity);
      all = static_cast<LineageRow*>(all == nullptr ? palloc(size) : repalloc(all, size));
    }
    all[count++] = row;
  }
};

DatabaseIdentity find_identity(int* installs) {
  DatabaseIdentity own{};
  own.system_identifier = GetSystemIdentifier();
  own.database = MyDatabaseId;
  for_each_row(relations().install, [&](TupleTableSlot* row) {
    slot_getallattrs(row);
    std::memcpy(own.install, DatumGetUUIDP(row->tts_values[0])->data, sizeof own.install);
    ++*installs;
  });
  return own;
}

// With several installs there is no telling which one is this database's.
const Reason* judge(const Whereabouts& found) {
  const Reason* away =
      found.installs == 1 ? judge_home(found.lineage, found.own) : &reasons::foreign_database;
  // A new subscriber is a copy even before the publisher's lineage has arrived.
  const bool mirror = found.subscribed && (away != nullptr || found.lineage.generation == 1);
  return mirror ? &subscriber : away;
}

// Replaces what was known at one go: a look-up that fails leaves it as it was.
void remember(const Rows& rows, const DatabaseIdentity& own, int installs, bool subscribed) {
  const Size size = sizeof *rows.all * static_cast<size_t>(rows.count + 1);
  auto* kept = static_cast<LineageRow*>(MemoryContextAlloc(TopMemoryContext, size));
  for (int i = 0; i < rows.count; ++i) {
    kept[i] = rows.all[i];
  }
  if (known.lineage.rows != nullptr) {
    pfree(const_cast<LineageRow*>(known.lineage.rows));
  }
  known.lineage = {kept, rows.count, rows.count == 0 ? 0 : kept[0].generation};
  known.own = own;
  known.installs = installs;
  known.subscribed = subscribed;
  known.away = judge(known);
}

}  // namespace

const Whereabouts& whereabouts() {
  AcceptInvalidationMessages();  // fence_adopt() elsewhere counts from the next call on
  relations();
  if (is_current(Layer::cache_lineage, known_since)) {
    return known;
  }
  // Counted before the look: what changes meanwhile is looked at next time.
  const uint64_t before = settings_generation();
  Rows rows;
  for_each_row(relations().lineage, [&](TupleTableSlot* slot) { rows.add(row_of(slot)); });
  int installs = 0;
  const DatabaseIdentity own = find_identity(&installs);
  const uint32_t term =
      RecoveryInProgress() ? no_timeline : term_number(access_term(0, TermAccess::read));
  remember(rows, own, installs, is_subscribed(relations().record.table));
  known.term = term;
  if (rows.all != nullptr) {
    pfree(rows.all);
  }
  known_since = term == no_timeline ? 0 : before;  // a promotion sends no message
  return known;
}

void renew_install() {
  RowWriter table(relations().install);
  for_each_row(relations().install, [&](TupleTableSlot* row) { table.remove(row->tts_tid); });
  Datum install = OidFunctionCall0(F_GEN_RANDOM_UUID);
  bool is_null = false;
  table.store({}, &install, &is_null);
  CacheInvalidateRelcacheByRelid(relations().install.table);
  table.end();
}

Refusal away_refusal(std::string_view ns, const Reason& reason) {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.ns = ns;
  return refusal;
}

void check_home_for_claim(std::string_view ns) {
  const Reason* away = whereabouts().away;
  if (away != nullptr && layer(Layer::home_check)) {
    note_refusal(away_refusal(ns, *away));
  }
  check_home(ns);
}

void check_home(std::string_view ns) {
  const Reason* away = whereabouts().away;
  if (away != nullptr && layer(Layer::home_check)) {
    raise_error(away_refusal(ns, *away));
  }
}

// Away from home no claim counts: also at the commit of a transaction that began at home.
bool claim_counts(int64_t generation, uint32_t timeline) {
  if (!layer(Layer::outdated_check) || RecoveryInProgress()) {
    return true;
  }
  const Whereabouts& here = whereabouts();
  return here.away == nullptr && is_in_force(here.lineage, here.term, generation, timeline);
}

}  // namespace fence

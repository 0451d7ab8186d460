#include "pg_ext/delegation/home_store.h"

#include "pg_ext/call/failure.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "storage/lmgr.h"
#include "utils/inval.h"
}

namespace fence {

namespace {

// The columns of fence_internal.home, in its order (sql/pg/state/homes.sql).
enum Column {
  column_name,
  column_epoch,
  column_active,
  column_homes,
  column_participants,
  column_ring,
  column_protocol,
  column_ended_waits,
  column_count
};
static_assert(column_count == home_columns, "as many as the table has");

const Reason impossible_home = {Code::corrupt,
                                "stored membership is corrupt or was modified outside Fence",
                                "install a membership with a higher epoch"};

// The epoch of the membership with which an install begins: no other home had its keys before.
constexpr int64_t first_epoch = 1;

struct Kept {
  uint64_t generation = 0;
  MemoryContext memory = nullptr;
  Home home;
  ItemPointerData row{};
};
Kept kept;

// As it is where nothing was ever set.
Home first_home() {
  Home home;
  home.name = "local";
  home.membership.epoch = 1;
  home.membership.active = true;
  home.membership.homes = NameList("\005local");
  return home;
}

std::string_view keep(std::string_view bytes) {
  auto* copy = static_cast<char*>(MemoryContextAlloc(kept.memory, bytes.size() + 1));
  std::memcpy(copy, bytes.data(), bytes.size());
  return {copy, bytes.size()};
}

void take_row(TupleTableSlot* row) {
  slot_getallattrs(row);
  Home* home = &kept.home;
  Membership* membership = &home->membership;
  home->name = keep(bytes_at(row, column_name));
  home->ended_waits = number_at(row, column_ended_waits);
  membership->epoch = number_at(row, column_epoch);
  membership->active = flag_at(row, column_active);
  membership->homes = NameList(keep(bytes_at(row, column_homes)));
  membership->any_node = is_null_at(row, column_participants);
  membership->participants =
      membership->any_node ? NameList() : NameList(keep(bytes_at(row, column_participants)));
  membership->ring = DatumGetInt32(row->tts_values[column_ring]);
  membership->protocol = DatumGetInt32(row->tts_values[column_protocol]);
  kept.row = row->tts_tid;
}

void read_home() {
  if (kept.memory == nullptr) {
    kept.memory = AllocSetContextCreate(TopMemoryContext, "fence home", ALLOCSET_SMALL_SIZES);
  }
  MemoryContextReset(kept.memory);
  kept.home = first_home();
  ItemPointerSetInvalid(&kept.row);
  FreshSnapshot fresh;  // long lists are stored out of line, and COMMIT may have no snapshot
  find_current_row(
      relations().home, [](IndexScan*) {}, take_row);
  fresh.end();
}

// What cannot be is not looked at: another membership can be installed all the same.
void judge(Home* home) {
  Membership* membership = &home->membership;
  home->fault = judge_versions(*membership);
  if (!membership->homes.is_sound() || !membership->participants.is_sound()) {
    home->fault = &impossible_home;
    membership->homes = NameList();
    membership->participants = NameList();
  }
}

}  // namespace

const Home& current_home() {
  relations();
  if (!is_current(Layer::cache_home, kept.generation)) {
    const uint64_t before = settings_generation();
    kept.generation = 0;
    read_home();
    judge(&kept.home);
    kept.generation = before;
  }
  return kept.home;
}

const Home& home_now() {
  AcceptInvalidationMessages();
  return current_home();
}

Life find_life() {
  Life life = find_stored_life();
  // Under a later membership another home may have had the key before.
  life.clean = life.clean && current_home().membership.epoch == first_epoch;
  return life;
}

// The lock under which rules are settled at commit covers the membership, too.
void lock_home() {
  // write_home() replaces the row at its cached place, which VACUUM FULL must not move meanwhile.
  LockRelationOid(relations().home.table, RowExclusiveLock);
  lock_namespace_rules();
}

void write_home(const Home& home) {
  Relation table = open_table(relations().home, RowExclusiveLock);
  const ItemPointerData row = kept.row;
  const Membership& membership = home.membership;
  Datum values[column_count] = {};
  bool nulls[column_count] = {};
  values[column_name] = text_datum(home.name);
  values[column_epoch] = Int64GetDatum(membership.epoch);
  values[column_active] = BoolGetDatum(membership.active);
  values[column_homes] = text_datum(membership.homes.packed());
  values[column_participants] = text_datum(membership.participants.packed());
  nulls[column_participants] = membership.any_node;
  values[column_ring] = Int32GetDatum(ring_version);
  values[column_protocol] = Int32GetDatum(lock_protocol_version);
  values[column_ended_waits] = Int64GetDatum(home.ended_waits);
  store_row(table, row, values, nulls);
  CacheInvalidateRelcache(table);
  table_close(table, NoLock);
}

}  // namespace fence

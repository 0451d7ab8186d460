#include "pg_ext/state/life.h"

#include "pg_ext/base/clock.h"
#include "pg_ext/base/control_file.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/failover.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/state/term_store.h"
#include "pg_ext/table/owner_rights.h"
#include "pg_ext/table/row_place.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "access/transam.h"
#include "access/xlog.h"
}

namespace fence {

namespace {

// The columns of fence_internal.life, in its order (sql/pg/state/homes.sql).
enum Column {
  column_incarnation,
  column_began_ms,
  column_clean,
  column_forgotten,
  column_system_identifier,
  column_database,
  column_timeline,
  column_boot,
  column_control,
  column_count
};
static_assert(column_count == life_columns, "as many as the table has");

struct StoredLife {
  bool goes_on = false;  // it is of this very server, as it runs now
  Life life;
  ItemPointerData row{};
};

// The row may have outlived a crash, if somebody has made its table a logged one. Asked once in
// each session, since a crash ends them all.
bool is_noted(const Life& life) {
  static int64_t known = 0;
  if (known != life.incarnation && noted_start_ms() == life.began_ms) {
    known = life.incarnation;
  }
  return known == life.incarnation;
}

bool is_of_this_server(TupleTableSlot* row) {
  BootId boot;
  const std::string_view mark = bytes_at(row, column_control);
  return read_16_bytes(row, column_boot, boot.bytes) && boot == current_boot() &&
         static_cast<uint64_t>(number_at(row, column_system_identifier)) == GetSystemIdentifier() &&
         DatumGetObjectId(row->tts_values[column_database]) == MyDatabaseId &&
         static_cast<TimeLineID>(DatumGetInt32(row->tts_values[column_timeline])) ==
             GetWALInsertionTimeLine() &&
         (mark == server_mark() || mark == earlier_server_mark());
}

// The table has one row, and a grant asks for it after each lock.
StoredLife read_life() {
  static ItemPointerData place;
  StoredLife stored;
  const auto take = [&](TupleTableSlot* row) {
    slot_getallattrs(row);
    stored.life = {number_at(row, column_incarnation), number_at(row, column_began_ms),
                   flag_at(row, column_clean), number_at(row, column_forgotten)};
    stored.goes_on = is_of_this_server(row) && is_noted(stored.life);
    stored.row = place = row->tts_tid;
  };
  Relation table = open_table(relations().life, AccessShareLock);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  if (fetch_from_place(table, place, row)) {
    take(row);
  } else {
    find_current_row(
        relations().life, [](IndexScan*) {}, take);
  }
  ExecDropSingleTupleTableSlot(row);
  table_close(table, NoLock);
  return stored;
}

void write_life(const StoredLife& stored) {
  Relation table = open_table(relations().life, RowExclusiveLock);
  Datum values[column_count] = {Int64GetDatum(stored.life.incarnation),
                                Int64GetDatum(stored.life.began_ms),
                                BoolGetDatum(stored.life.clean),
                                Int64GetDatum(stored.life.forgotten),
                                Int64GetDatum(static_cast<int64_t>(GetSystemIdentifier())),
                                ObjectIdGetDatum(MyDatabaseId),
                                Int32GetDatum(static_cast<int32>(GetWALInsertionTimeLine())),
                                bytes_datum(current_boot().bytes),
                                text_datum(server_mark())};
  bool nulls[column_count] = {};
  store_at_place(table, stored.row, values, nulls);
  table_close(table, NoLock);
}

// Returns the new one. *first: there was none.
int64_t raise_incarnation(int64_t least, bool* first) {
  Relation table = open_table(relations().incarnation, RowExclusiveLock);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  TableScanDesc scan = compat::begin_table_scan(table, SnapshotSelf);
  int64_t before = 0;
  ItemPointerData place{};
  while (table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    if (number_at(row, 0) > before) {
      before = number_at(row, 0);
      place = row->tts_tid;
    }
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
  *first = before == 0;
  Datum raised[1] = {Int64GetDatum(Max(before + 1, least))};
  bool nulls[1] = {};
  store_row(table, place, raised, nulls);
  table_close(table, NoLock);
  return DatumGetInt64(raised[0]);
}

// Above those of lives that the database has forgotten: it was restored as it was before them, or
// the extension was dropped. The term weighs more than the clock, so that an old primary which
// restarts stays below its successor. The timeline counts too, because the tokens that 0.1.0
// granted go by it.
int64_t least_incarnation() {
  constexpr int timeline_shift = 43;  // above 278 years of the clock
  constexpr int term_shift = 20;      // fits until the year 2248
  const int64_t began_ms = layer(Layer::term_tokens) ? begin_term().began_us / 1000 : 0;
  return Max(began_ms << term_shift, int64_t{GetWALInsertionTimeLine()} << timeline_shift) +
         clock_ms(CLOCK_REALTIME);
}

// Under the lock of lives, where none goes on.
int64_t begin_of(const StoredLife& stored) {
  return stored.goes_on ? stored.life.began_ms : note_start();
}

void lock_lives() { hold_lock_past_idle(life_tag(), ExclusiveLock); }

}  // namespace

Life find_stored_life() {
  const StoredLife stored = read_life();
  return stored.goes_on ? stored.life : Life();
}

Life begin_life_if_new() {
  StoredLife stored = read_life();
  if (stored.goes_on) {
    return stored.life;
  }
  lock_lives();
  stored = read_life();
  if (stored.goes_on) {
    return stored.life;
  }
  stored.life.began_ms = begin_of(stored);
  bool first = false;
  stored.life.incarnation = raise_incarnation(least_incarnation(), &first);
  stored.life.clean = first && !may_have_lost_commits();
  stored.life.forgotten = 0;
  write_life(stored);
  flush_with_this_transaction();
  return stored.life;
}

void end_incarnation() {
  lock_lives();
  forget_start();
  const StoredLife stored = read_life();
  if (ItemPointerIsValid(&stored.row)) {
    RowWriter table(relations().life);
    table.remove(stored.row);
    table.end();
  }
}

int64_t note_life_began() {
  StoredLife stored = read_life();
  if (stored.goes_on) {
    return stored.life.began_ms;
  }
  lock_lives();
  stored = read_life();
  const int64_t began_ms = begin_of(stored);
  let_go(life_tag(), ExclusiveLock);  // the note is there for everybody at once
  return began_ms;
}

bool try_lock_life() { return try_hold_lock(life_tag(), ExclusiveLock); }

// Each session reads that row in each of its transactions: it changes as rarely as it can. So
// what is noted covers all that was granted up to now.
void note_forgotten(int64_t counter, bool unclean) {
  StoredLife stored = read_life();
  if (counter <= stored.life.forgotten && (!unclean || !stored.life.clean)) {
    return;
  }
  stored.life.forgotten = Max(counter, last_value_of(relations().delegation_counter));
  stored.life.clean = stored.life.clean && !unclean;
  write_life(stored);
}

}  // namespace fence

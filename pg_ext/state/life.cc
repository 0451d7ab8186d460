#include <sys/stat.h>

#include "core/base/siphash.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/engine/failure.h"
#include "pg_ext/engine/key_lock.h"
#include "pg_ext/engine/owner_rights.h"
#include "pg_ext/engine/row_place.h"
#include "pg_ext/engine/row_writes.h"
#include "pg_ext/state/home_store.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/record_store.h"

extern "C" {
#include "access/transam.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
}

namespace fence {

namespace {

// The columns of fence_internal.life, in its order (sql/pg/state/22-homes.sql).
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

const Reason logged_note = {
    Code::configuration,
    "this home cannot detect a crash because sequence fence_internal.life_began is logged",
    "run the repair that fence_doctor() reports"};

// The epoch of the membership with which an install begins: no other home had its keys before.
constexpr int64_t first_epoch = 1;

struct ControlFile {
  char text[64];
};

// Tells a server from its copies, which may run on the same machine with the same number.
const ControlFile& control_file() {
  static ControlFile known;
  if (known.text[0] == '\0') {
    struct statx found;
    if (statx(AT_FDCWD, XLOG_CONTROL_FILE, 0, STATX_INO | STATX_BTIME, &found) != 0) {
      ereport(ERROR, (errcode_for_file_access(),
                      errmsg("could not stat file \"%s\": %m", XLOG_CONTROL_FILE)));
    }
    snprintf(known.text, sizeof known.text, "%llu %lld.%09u",
             static_cast<unsigned long long>(found.stx_ino),
             static_cast<long long>(found.stx_btime.tv_sec), found.stx_btime.tv_nsec);
  }
  return known;
}

struct StoredLife {
  bool goes_on = false;  // it is of this very server, as it runs now
  Life life;
  ItemPointerData row{};
};

// When a life was asked for first, in one number: the time in the lower bits, and above them who
// noted it. So a copy, or a later run of the machine, whose clock is another, does not go by it.
constexpr int time_bits = 40;  // 34 years
constexpr int64_t time_mask = (int64_t{1} << time_bits) - 1;

int64_t note_of(int64_t began_ms) {
  SipHash128 server(current_boot().bytes);
  server.add_u64(GetSystemIdentifier());
  server.add_u64(uint64_t{MyDatabaseId} << 32 | GetWALInsertionTimeLine());
  server.add(control_file().text, strlen(control_file().text));
  const auto sum = static_cast<int64_t>(first_word(server.finish()) >> 1);
  return (sum & ~time_mask) | (began_ms & time_mask);
}

// A crash has to take the note.
bool can_be_trusted() {
  return get_rel_persistence(relations().life_began) == RELPERSISTENCE_UNLOGGED;
}

// The row may have outlived a crash, if somebody has made its table a logged one. Asked once in
// each session, since a crash ends them all.
bool is_noted(const Life& life) {
  static int64_t known = 0;
  if (known != life.incarnation && can_be_trusted() &&
      last_value_of(relations().life_began) == note_of(life.began_ms)) {
    known = life.incarnation;
  }
  return known == life.incarnation;
}

bool is_of_this_server(TupleTableSlot* row) {
  BootId boot;
  return read_16_bytes(row, column_boot, boot.bytes) && boot == current_boot() &&
         static_cast<uint64_t>(number_at(row, column_system_identifier)) == GetSystemIdentifier() &&
         DatumGetObjectId(row->tts_values[column_database]) == MyDatabaseId &&
         static_cast<TimeLineID>(DatumGetInt32(row->tts_values[column_timeline])) ==
             GetWALInsertionTimeLine() &&
         bytes_at(row, column_control) == control_file().text;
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
                                text_datum(control_file().text)};
  bool nulls[column_count] = {};
  store_at_place(table, stored.row, values, nulls);
  table_close(table, NoLock);
}

// Returns the new one. *first: there was none.
int64_t raise_incarnation(int64_t least, bool* first) {
  Relation table = open_table(relations().incarnation, RowExclusiveLock);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  TableScanDesc scan = table_beginscan(table, SnapshotSelf, 0, nullptr);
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
// restarts stays below its successor. Timelines do not always rise, but the schema of 0.1.0 has
// nothing else.
int64_t least_incarnation() {
  constexpr int timeline_shift = 43;  // above 278 years of the clock
  constexpr int term_shift = 20;      // fits until the year 2248
  const int64_t began_ms = layer(Layer::term_tokens) ? begin_term().began_us / 1000 : 0;
  return Max(began_ms << term_shift, int64_t{GetWALInsertionTimeLine()} << timeline_shift) +
         clock_ms(CLOCK_REALTIME);
}

// Under the lock of lives, where none goes on.
int64_t begin_of(const StoredLife& stored) {
  if (stored.goes_on) {
    return stored.life.began_ms;
  }
  if (!can_be_trusted()) {
    raise_error(logged_note);
  }
  const int64_t note = last_value_of(relations().life_began);
  const int64_t noted_ms = note & time_mask;
  if (note != 0 && note == note_of(noted_ms)) {
    return noted_ms;
  }
  const int64_t now = boottime_ms();
  set_last_value(relations().life_began, note_of(now));
  return now;
}

void lock_lives() { hold_lock_past_idle(life_tag(), ExclusiveLock); }

}  // namespace

Life find_life() {
  StoredLife stored = read_life();
  // Under a later membership another home may have had the key before.
  stored.life.clean = stored.life.clean && current_home().membership.epoch == first_epoch;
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

// The note changes with a crash, which ends this session too, or by DDL on the sequence.
LeaseClock find_lease_clock() {
  static int64_t note = 0;
  static uint64_t generation = 0;
  const Oid sequence = relations().life_began;
  if (note == 0 || !is_current(Layer::cache_clock, generation)) {
    generation = settings_generation();
    note = RecoveryInProgress() || !can_be_trusted() ? 0 : last_value_of(sequence);
    note = note != 0 && note == note_of(note & time_mask) ? note : 0;
  }
  const int64_t now_ms = boottime_ms();
  return {note, note == 0 ? now_ms : note & time_mask, now_ms};
}

LeaseClock begin_lease_clock() {
  const LeaseClock found = find_lease_clock();
  if (found.run != 0) {
    return found;
  }
  const int64_t began_ms = note_life_began();
  return {note_of(began_ms), began_ms, boottime_ms()};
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

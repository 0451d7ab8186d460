#include "sqlite_ext/state/log_store.h"

#include <algorithm>
#include <array>

#include "core/base/layer.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

namespace reasons {
const Reason corrupt_record = {Code::corrupt, "ownership record of %k is corrupt",
                               "restore the ownership record from a backup"};
const Reason corrupt_entry = {Code::corrupt, "a log entry of %k is corrupt",
                              "restore the log from a backup"};
const Reason record_seal_broken = {
    Code::guard_broken, "ownership record of %k was modified outside Fence",
    "run SELECT * FROM fence_verify, and find out what writes to the file without the extension"};
const Reason tail_gone = {
    Code::guard_broken, "newest log entries of %k were modified outside Fence",
    "run SELECT * FROM fence_verify, and find out what writes to the file without the extension"};
const Reason record_gone = {
    Code::guard_broken, "%k has log entries, but its ownership record was removed outside Fence",
    "run SELECT * FROM fence_verify, and find out what writes to the file without the extension"};
const Reason dead_content = {
    Code::guard_broken, "%k is deleted but has log entries that were added outside Fence",
    "run SELECT * FROM fence_verify, and find out what writes to the file without the extension"};
const Reason foreign_entry = {
    Code::guard_broken, "newest log entry of %k was not written by its owner through Fence",
    "run SELECT * FROM fence_verify, and find out what writes to the file without the extension"};
}  // namespace reasons

namespace {

// A row of Sql::read_record has the namespace, the record with its seal, and the newest entry.
constexpr int first_of_record = namespace_columns;
constexpr int first_of_entry = first_of_record + 11;
constexpr int col_may_add_history = first_of_entry + 3;  // Only Sql::read_claimed has it.

// Returns the record's seal.
Seal take_record(Call& call, const Row& row, LogState& log) {
  Seal seal{};
  StoredRecord& record = log.record;
  log.stored = !row.is_null(first_of_record);
  if (!log.stored) {
    return seal;
  }
  const bool is_whole =
      read_columns(row, first_of_record, record.epoch, record.writer, record.deleted_at,
                   record.tail, record.tail_seal, record.trimmed, record.trim_seal, record.late_sum,
                   record.reset_last, record.published, seal);
  const bool is_possible = record.epoch >= (is_nobody(record.writer) ? -1 : 0) &&
                           record.tail >= -1 && record.trimmed >= -1 && record.reset_last >= -1;
  call.require(is_whole && is_possible, reasons::corrupt_record);
  log.end.trimmed = record.trimmed;
  log.last_seal = record.trim_seal;
  return seal;
}

// Returns the newest entry's epoch.
int64_t take_last_entry(Call& call, const Row& row, LogState& log) {
  int64_t epoch = unfenced_epoch;
  if (!row.is_null(first_of_entry)) {
    const bool is_whole = read_columns(row, first_of_entry, log.end.last, epoch, log.last_seal);
    call.require(is_whole && log.end.last >= 0 && epoch >= -1, reasons::corrupt_entry);
  }
  return epoch;
}

// What is wrong with the newest entry of a key that lives?
const Reason* compare_tail(const LogState& log, int64_t last_epoch) {
  const StoredRecord& record = log.record;
  // A claim notes the entry that is the newest then, so a later one is its owner's or unfenced.
  const bool owners = last_epoch == record.epoch && !is_nobody(record.writer);
  if (log.end.last > record.tail && !owners && last_epoch != unfenced_epoch) {
    return &reasons::foreign_entry;
  }
  const bool changed = log.end.last < record.tail ||
                       (log.end.last == record.tail && log.last_seal != record.tail_seal);
  return record.tail > record.trimmed && changed ? &reasons::tail_gone : nullptr;
}

// Does what was read fit together? ZF019 comes before ZF020, except that a record which is not
// Fence's own says nothing about the entries.
const Reason* compare_marks(const LogName& name, const LogState& log, const Seal& seal,
                            int64_t last_epoch) {
  if (!log.stored) {
    return log.end.last >= 0 && layer(Layer::tail_seal) ? &reasons::record_gone : nullptr;
  }
  const StoredRecord& record = log.record;
  if (!is_sealed(seal, seal_record(log.seal_key, name.ns, name.key, record))) {
    return &reasons::record_seal_broken;
  }
  // Where the epoch was lowered, older entries may be of a higher one.
  if (last_epoch > record.epoch && log.end.last > record.reset_last) {
    return &reasons::corrupt_entry;
  }
  if (!layer(Layer::tail_seal)) {
    return nullptr;
  }
  if (!log.lives()) {
    return log.end.last >= 0 ? &reasons::dead_content : nullptr;
  }
  return compare_tail(log, last_epoch);
}

// The mode is checked before the key is read, because ZF012 comes before ZF019 and ZF020.
LogState read_by(Call& call, Sql sql, const OwnerCall& caller, ModeRule rule) {
  LogState log;
  Query row(call, sql, {caller.name.ns, caller.name.key});
  if (!row.expect_row()) {
    return log;
  }
  const NamespaceState around = take_namespace(call, row, caller.name.ns);
  log.seal_key = around.seal_key;
  log.generation = around.generation;
  log.rule = around.rule;
  log.space.bind(around.space.name());
  call.check(judge_mode_of(caller, rule, log.rule.mode));
  const Seal seal = take_record(call, row, log);
  const int64_t last_epoch = take_last_entry(call, row, log);
  call.check(compare_marks(caller.name, log, seal, last_epoch));
  check_generation(call, log.generation);
  log.may_add_history = sql != Sql::read_claimed || row.is_true(col_may_add_history);
  return log;
}

static_assert(entry_group == 4 * 4 * 4, "the rows of Sql::insert_entries");
using EntryRow = std::array<Field, 8>;
constexpr unsigned idx_payload_seal = 1U << 2 | 1U << 5 | 1U << 7;  // These vary in a group.

// The seal comes as that of the entry before, and becomes this one's. The row borrows it.
EntryRow seal_row(const SealKey& seal_key, const OwnerCall& caller, const NewEntry& given,
                  bool late, Seal& seal) {
  const LogName& name = caller.name;
  const Claimant& owner = caller.claimant;
  Entry entry;
  entry.idx = given.idx;
  entry.epoch = owner.epoch;
  entry.writer = owner.writer;
  entry.payload = given.payload;
  entry.late = late;
  seal = seal_entry(seal_key, seal, name.ns, name.key, entry);
  return {name.ns, name.key, given.idx, owner.epoch, owner.writer, blob(given.payload), late, seal};
}

}  // namespace

LogState read_log(Call& call, const OwnerCall& caller, ModeRule rule) {
  return read_by(call, Sql::read_record, caller, rule);
}

LogState read_claimed_log(Call& call, const OwnerCall& caller) {
  return read_by(call, Sql::read_claimed, caller, judge_owner_mode);
}

Place read_place(Call& call, const LogName& name, int64_t idx, std::string_view payload) {
  Place place;
  Query row(call, Sql::read_place, {name.ns, name.key, idx});
  place.taken = row.next();
  if (place.taken) {
    std::string_view stored;
    const bool is_whole = read_columns(row, 0, place.epoch, AsBlob{stored}, place.writer);
    call.require(is_whole && place.epoch >= -1, reasons::corrupt_entry);
    place.same_bytes = stored == payload;
  }
  return place;
}

int64_t read_rowid(Call& call, const LogName& name, int64_t idx) {
  PlainQuery row(call, Sql::entry_rowid, {name.ns, name.key, idx});
  return row.expect_row() ? row.integer(0) : 0;
}

void insert_entry(Call& call, const OwnerCall& caller, const NewEntry& entry, LogState& log) {
  const bool late = entry.idx < log.end.last;
  Seal seal = late ? Seal{} : log.last_seal;
  write_rows(call, Sql::insert_entry, "entry", seal_row(log.seal_key, caller, entry, late, seal), 1,
             0);
  if (late) {
    log.record.late_sum = add_seals(log.record.late_sum, seal);
  } else {
    log.end.last = entry.idx;
    log.last_seal = seal;
  }
}

void insert_entries(Call& call, const OwnerCall& caller, std::span<const NewEntry> entries,
                    LogState& log) {
  // The call's own memory would grow with each group of a large batch.
  Arena memory;
  constexpr size_t count = entry_group * std::tuple_size_v<EntryRow>;
  Field* fields = memory.make<Field>(count);
  if (fields == nullptr) {
    return call.require_memory(false);
  }
  Seal seals[entry_group];
  Field* next = fields;
  for (int i = 0; i < entry_group; ++i) {
    seals[i] = log.last_seal;
    const EntryRow row = seal_row(log.seal_key, caller, entries[i], false, seals[i]);
    next = std::copy(row.begin(), row.end(), next);
    log.last_seal = seals[i];
  }
  write_rows(call, Sql::insert_entries, "entry", {fields, count}, entry_group, idx_payload_seal);
  log.end.last = entries[entry_group - 1].idx;
}

void store_record(Call& call, const LogName& name, LogState& log) {
  const StoredRecord& record = log.record;
  write_row(call, log.stored ? Sql::update_record : Sql::insert_record, "record",
            {name.ns, name.key, record.epoch, record.writer, record.deleted_at, record.tail,
             record.tail_seal, record.trimmed, record.trim_seal, record.late_sum, record.reset_last,
             record.published, seal_record(log.seal_key, name.ns, name.key, record)});
  log.stored = true;
}

void begin_life(LogState& log) {
  const int64_t floor = log.stored ? log.record.epoch : unfenced_epoch;
  log.record = StoredRecord();
  log.record.epoch = floor;
  log.end = LogEnd();
  log.last_seal = Seal{};
}

void set_owner(const Claimant& owner, LogState& log) {
  log.record.epoch = owner.epoch;
  log.record.writer = owner.writer;
  note_tail(log);
}

void take_over(Call& call, const OwnerCall& caller, LogState& log) {
  if (!log.lives()) {
    begin_life(log);
  }
  set_owner(caller.claimant, log);
  store_record(call, caller.name, log);
}

void note_tail(LogState& log) {
  if (log.end.last >= 0) {
    log.record.tail = log.end.last;
    log.record.tail_seal = log.last_seal;
  }
}

}  // namespace fence

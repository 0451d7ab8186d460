#include "sqlite_ext/state/log_store.h"

#include "core/base/layer.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"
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

// Columns of Sql::read_record, behind those of the namespace.
enum Column : int {
  col_epoch = namespace_columns,
  col_writer,
  col_deleted_at,
  col_tail,
  col_tail_seal,
  col_trimmed,
  col_trim_seal,
  col_late_sum,
  col_reset_last,
  col_published,
  col_seal,
  col_last_idx,
  col_last_epoch,
  col_last_seal,
  col_may_add_history,  // only of Sql::read_claimed
};

// A column that may be NULL.
template <typename Value, typename Read>
bool read_maybe(sqlite3_stmt* row, int column, Maybe<Value>* maybe, Read read) noexcept {
  if (sqlite3_column_type(row, column) == SQLITE_NULL) {
    return true;
  }
  Value value{};
  if (!read(&value)) {
    return false;
  }
  *maybe = value;
  return true;
}

bool read_stored_record(sqlite3_stmt* row, StoredRecord* record, Seal* seal) noexcept {
  const auto mark = [&](int column, int64_t* value) {
    return read_integer(row, column, value) && *value >= -1;
  };
  return mark(col_epoch, &record->epoch) && read_16_bytes(row, col_writer, record->writer.bytes) &&
         (record->epoch >= 0 || is_nobody(record->writer)) &&
         read_maybe(row, col_deleted_at, &record->deleted_at,
                    [&](int64_t* at) { return read_integer(row, col_deleted_at, at); }) &&
         mark(col_tail, &record->tail) &&
         read_16_bytes(row, col_tail_seal, record->tail_seal.bytes) &&
         mark(col_trimmed, &record->trimmed) &&
         read_16_bytes(row, col_trim_seal, record->trim_seal.bytes) &&
         read_16_bytes(row, col_late_sum, record->late_sum.bytes) &&
         mark(col_reset_last, &record->reset_last) &&
         read_maybe(row, col_published, &record->published,
                    [&](Seal* sum) { return read_16_bytes(row, col_published, sum->bytes); }) &&
         read_16_bytes(row, col_seal, seal->bytes);
}

// The record and its seal, if there is one. Returns the fault, or nullptr.
const Reason* take_record(sqlite3_stmt* row, LogState* log, Seal* seal) noexcept {
  if (sqlite3_column_type(row, col_epoch) == SQLITE_NULL) {
    return nullptr;
  }
  if (!read_stored_record(row, &log->record, seal)) {
    return &reasons::corrupt_record;
  }
  log->stored = true;
  log->end.trimmed = log->record.trimmed;
  log->last_seal = log->record.trim_seal;
  return nullptr;
}

// The newest entry, if there is one.
const Reason* take_last_entry(sqlite3_stmt* row, LogState* log, int64_t* epoch) noexcept {
  if (sqlite3_column_type(row, col_last_idx) == SQLITE_NULL) {
    return nullptr;
  }
  const bool sound = read_integer(row, col_last_idx, &log->end.last) && log->end.last >= 0 &&
                     read_integer(row, col_last_epoch, epoch) && *epoch >= -1 &&
                     read_16_bytes(row, col_last_seal, log->last_seal.bytes);
  return sound ? nullptr : &reasons::corrupt_entry;
}

// What is wrong with the newest entry of a key that lives?
const Reason* compare_tail(const LogState& log, int64_t last_epoch) noexcept {
  const StoredRecord& record = log.record;
  // A claim notes the entry that is the newest then: what comes after is its owner's,
  // or an unfenced one.
  const bool owners = last_epoch == record.epoch && !is_nobody(record.writer);
  if (log.end.last > record.tail && !owners && last_epoch != unfenced_epoch) {
    return &reasons::foreign_entry;
  }
  const bool changed = log.end.last < record.tail ||
                       (log.end.last == record.tail && log.last_seal != record.tail_seal);
  return record.tail > record.trimmed && changed ? &reasons::tail_gone : nullptr;
}

// Does what was read fit together? Only asked of values that can be: ZF019 comes
// before ZF020, but a record that is not Fence's own says nothing about entries.
const Reason* compare_marks(const LogName& name, const LogState& log, const Seal& seal,
                            int64_t last_epoch) noexcept {
  if (!log.stored) {
    return log.end.last >= 0 && layer(Layer::tail_seal) ? &reasons::record_gone : nullptr;
  }
  const StoredRecord& record = log.record;
  if (layer(Layer::record_seal) && seal != seal_record(log.seal_key, name.ns, name.key, record)) {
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

// Decides about the mode between what is read of the namespace and of the key: ZF012
// comes before ZF019 and ZF020.
const Reason* take_log(sqlite3_stmt* row, const OwnerCall& call, ModeRule rule,
                       LogState* log) noexcept {
  const Reason* fault = judge_mode_of(call, rule, log->rule.mode);
  Seal seal{};
  int64_t last_epoch = unfenced_epoch;
  if (fault == nullptr) {
    fault = take_record(row, log, &seal);
  }
  if (fault == nullptr) {
    fault = take_last_entry(row, log, &last_epoch);
  }
  return fault == nullptr ? compare_marks(call.name, *log, seal, last_epoch) : fault;
}

// seal: comes as that of the entry before, and becomes this one's. The row borrows it.
void make_entry(const SealKey& seal_key, const LogName& name, const Claimant& owner,
                const NewEntry& given, bool late, Seal* seal, Row* row) noexcept {
  Entry entry;
  entry.idx = given.idx;
  entry.epoch = owner.epoch;
  entry.writer = owner.writer;
  entry.payload = given.payload;
  entry.late = late;
  *seal = seal_entry(seal_key, *seal, name.ns, name.key, entry);
  row->kind = "entry";
  row->add(text_field(name.ns));
  row->add(text_field(name.key));
  row->add(integer_field(entry.idx));
  row->add(integer_field(entry.epoch));
  row->add(blob_field(owner.writer.bytes, sizeof owner.writer.bytes));
  row->add(blob_field(entry.payload.data(), entry.payload.size()));
  row->add(integer_field(late ? 1 : 0));
  row->add(blob_field(seal->bytes, sizeof seal->bytes));
}

// Among the fields of that row.
constexpr unsigned idx_payload_seal = 1U << 2 | 1U << 5 | 1U << 7;

bool find_log(Use* use, const LogName& name) noexcept {
  if (use->ready()) {
    bind_field(use->get(), 1, text_field(name.ns));
    bind_field(use->get(), 2, text_field(name.key));
  }
  return use->step();
}

bool take_row(Connection* connection, sqlite3_stmt* row, const OwnerCall& call, ModeRule rule,
              LogState* log, Failure* failure) noexcept {
  NamespaceState around;
  if (!take_namespace(row, call.name.ns, &around, failure)) {
    return false;
  }
  log->seal_key = around.seal_key;
  log->generation = around.generation;
  log->rule = around.rule;
  if (around.space.bound()) {
    log->space = around.space;
  }
  const Reason* fault = take_log(row, call, rule, log);
  if (fault != nullptr) {
    failure->refuse(*fault);
    return false;
  }
  return check_generation(connection, around.generation, failure);
}

}  // namespace

bool read_log(Connection* connection, const OwnerCall& call, ModeRule rule, LogState* log,
              Failure* failure) noexcept {
  Use use(connection, Sql::read_record);
  if (!find_log(&use, call.name)) {
    refuse_missing_row(connection, use.rc(), failure);
    return false;
  }
  return take_row(connection, use.get(), call, rule, log, failure);
}

bool read_claimed_log(Connection* connection, const OwnerCall& call, LogState* log,
                      Failure* failure) noexcept {
  Use use(connection, Sql::read_claimed);
  if (!find_log(&use, call.name)) {
    refuse_missing_row(connection, use.rc(), failure);
    return false;
  }
  log->may_add_history = sqlite3_column_int(use.get(), col_may_add_history) != 0;
  return take_row(connection, use.get(), call, judge_owner_mode, log, failure);
}

bool recall_log(Connection* connection, const OwnerCall& call, LogState* log,
                Failure* failure) noexcept {
  const LogState* known = connection->transaction.logs.find(connection, call.name);
  if (known == nullptr || judge_mode_of(call, judge_mode, known->rule.mode) != nullptr) {
    return read_log(connection, call, judge_mode, log, failure);
  }
  *log = *known;
  return check_generation(connection, log->generation, failure);
}

bool read_place(Connection* connection, const LogName& name, int64_t idx, std::string_view payload,
                Place* place, Failure* failure) noexcept {
  *place = Place();
  Use use(connection, Sql::read_place);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(name.ns));
    bind_field(use.get(), 2, text_field(name.key));
    bind_field(use.get(), 3, integer_field(idx));
  }
  if (!use.step()) {
    if (use.rc() != SQLITE_OK) {
      refuse_unreadable(connection, use.rc(), failure);
      return false;
    }
    return true;
  }
  place->taken = true;
  std::string_view stored;
  if (!read_integer(use.get(), 0, &place->epoch) || place->epoch < -1 ||
      !read_blob(use.get(), 1, &stored) || !read_16_bytes(use.get(), 2, place->writer.bytes)) {
    failure->refuse(reasons::corrupt_entry);
    return false;
  }
  place->same_bytes = stored == payload;
  return true;
}

bool read_rowid(Connection* connection, const LogName& name, int64_t idx, int64_t* rowid,
                Failure* failure) noexcept {
  Use use(connection, Sql::entry_rowid);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(name.ns));
    bind_field(use.get(), 2, text_field(name.key));
    bind_field(use.get(), 3, integer_field(idx));
  }
  if (!use.step()) {
    failure->pass_on(connection->db, use.rc());
    return false;
  }
  *rowid = sqlite3_column_int64(use.get(), 0);
  return true;
}

bool insert_entry(Connection* connection, const LogName& name, const Claimant& owner, int64_t idx,
                  std::string_view payload, LogState* log, Failure* failure) noexcept {
  const bool late = idx < log->end.last;
  Seal seal = late ? Seal{} : log->last_seal;
  Row row;
  make_entry(log->seal_key, name, owner, {idx, payload}, late, &seal, &row);
  if (!write_row(connection, Sql::insert_entry, row, failure)) {
    return false;
  }
  if (late) {
    log->record.late_sum = add_seals(log->record.late_sum, seal);
  } else {
    log->end.last = idx;
    log->last_seal = seal;
  }
  return true;
}

bool insert_entries(Connection* connection, const OwnerCall& call, const NewEntry* entries,
                    LogState* log, Failure* failure) noexcept {
  Seal seals[entry_group];
  Arena arena;
  Row* rows = arena.make<Row>(entry_group);
  if (rows == nullptr) {
    failure->out_of_memory();
    return false;
  }
  for (int i = 0; i < entry_group; ++i) {
    seals[i] = i == 0 ? log->last_seal : seals[i - 1];
    make_entry(log->seal_key, call.name, call.claimant, entries[i], false, &seals[i], &rows[i]);
  }
  if (!write_rows(connection, Sql::insert_entries, rows, entry_group, idx_payload_seal, failure)) {
    return false;
  }
  log->end.last = entries[entry_group - 1].idx;
  log->last_seal = seals[entry_group - 1];
  return true;
}

bool store_record(Connection* connection, const LogName& name, LogState* log,
                  Failure* failure) noexcept {
  const StoredRecord& record = log->record;
  const Seal seal = seal_record(log->seal_key, name.ns, name.key, record);
  Row row;
  row.kind = "record";
  row.add(text_field(name.ns));
  row.add(text_field(name.key));
  row.add(integer_field(record.epoch));
  row.add(blob_field(record.writer.bytes, sizeof record.writer.bytes));
  row.add(record.deleted_at.known ? integer_field(record.deleted_at.value) : Field());
  row.add(integer_field(record.tail));
  row.add(blob_field(record.tail_seal.bytes, sizeof record.tail_seal.bytes));
  row.add(integer_field(record.trimmed));
  row.add(blob_field(record.trim_seal.bytes, sizeof record.trim_seal.bytes));
  row.add(blob_field(record.late_sum.bytes, sizeof record.late_sum.bytes));
  row.add(integer_field(record.reset_last));
  row.add(record.published.known ? blob_field(record.published.value.bytes, sizeof(Seal))
                                 : Field());
  row.add(blob_field(seal.bytes, sizeof seal.bytes));
  if (!write_row(connection, log->stored ? Sql::update_record : Sql::insert_record, row, failure)) {
    return false;
  }
  log->stored = true;
  return true;
}

void begin_life(LogState* log) noexcept {
  const int64_t floor = log->stored ? log->record.epoch : unfenced_epoch;
  log->record = StoredRecord();
  log->record.epoch = floor;
  log->end = LogEnd();
  log->last_seal = Seal{};
}

void set_owner(const Claimant& owner, LogState* log) noexcept {
  log->record.epoch = owner.epoch;
  log->record.writer = owner.writer;
  note_tail(log);
}

bool take_over(Connection* connection, const OwnerCall& call, LogState* log,
               Failure* failure) noexcept {
  if (!log->lives()) {
    begin_life(log);
  }
  set_owner(call.claimant, log);
  return store_record(connection, call.name, log, failure);
}

void note_tail(LogState* log) noexcept {
  if (log->end.last >= 0) {
    log->record.tail = log->end.last;
    log->record.tail_seal = log->last_seal;
  }
}

}  // namespace fence

#include "sqlite_ext/protect/protected_tables.h"

#include "core/base/layer.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/statements.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/state/schema_rows.h"
#include "sqlite_ext/state/sql_words.h"

namespace fence {

namespace reasons {
const Reason table_unsound = {
    Code::guard_broken, "%f, so its writes cannot be checked reliably",
    "run SELECT fence_repair(); if that does not help, call fence_protect for the table again, or "
    "fence_unprotect if it was dropped (fence_doctor lists every problem)"};
}  // namespace reasons

namespace {

const Reason other_file = {
    Code::configuration,
    "protected table does not belong to database main, or this transaction has locked an attached "
    "copy of main",
    "DETACH the copy, and write to each file through a connection that has it as main; in a "
    "schema-only copy, call fence_protect for the table again"};

const Reason not_registered = {Code::configuration,
                               "table has Fence triggers but is not registered as protected",
                               "call fence_protect for the table, or drop its fence_p_* triggers"};

const Reason unchecked_replace = {
    Code::configuration,
    "REPLACE cannot be checked on this protected table, because the statement can fire a BEFORE "
    "UPDATE trigger that changes a column of a multi-column unique index",
    "make it an AFTER trigger, or remove REPLACE from the statement, the table and its triggers"};

constexpr const char* row_broken =
    "protection settings of table \"%.*s\" were modified outside Fence";
constexpr const char* table_changed = "table \"%.*s\" has changed since it was protected (%s)";

bool refuse(const Reason& reason, const char* fault, Failure* failure) noexcept {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.fault = fault;
  failure->refuse(refusal);
  return false;
}

bool read_version(Connection* connection, Sql sql, int64_t* version, Failure* failure) noexcept {
  // PRAGMA temp_store closes temp, and SQLite would still run a pragma that was prepared for it.
  if (sql == Sql::temp_schema_version && sqlite3_db_readonly(connection->db, "temp") < 0) {
    return true;
  }
  Use use(connection, sql);
  if (!use.step()) {
    failure->pass_on(connection->db, use.rc());
    return false;
  }
  *version = sqlite3_column_int64(use.get(), 0);
  return true;
}

}  // namespace

bool TableState::read(Connection* connection, const ProtectionRow& row, const FileIdentity& file,
                      const SchemaRows& schema, Failure* failure) noexcept {
  has_columns_ = row.stored.settings.columns.known;
  if (!shape_.read(connection, row.stored.relation, &schema, failure)) {
    return false;
  }
  // An upgrade leaves the triggers of a release in place, so both functions are right.
  const char* name = arena_.adopt(sqlite3_mprintf("%s%s_%s", protection_prefix, shape_.name(),
                                                  part_name(ProtectionPart::remove)));
  if (name == nullptr) {
    failure->out_of_memory();
    return false;
  }
  const SchemaObject* trigger = schema.find(name, false);
  const bool raising =
      trigger != nullptr && trigger->sql.find(", fence_key(OLD.") != std::string_view::npos;
  if (!sql_.make(connection, row.stored, shape_, file,
                 raising ? KeyFunction::raising : KeyFunction::deferring, failure)) {
    return false;
  }
  if (sql_.fault() == nullptr) {
    compare(schema);
  }
  return true;
}

void TableState::compare(const SchemaRows& schema) noexcept {
  for (int i = 0; i < protection_parts; ++i) {
    const auto part = static_cast<ProtectionPart>(i);
    const SchemaObject* found = schema.find(sql_.name(part), false);
    const char* wanted = sql_.stored(part);
    if (found != nullptr) {
      const bool fits = wanted != nullptr && SqlWords::same(found->sql, wanted);
      part_[i] = fits ? PartState::fits : PartState::changed;
    } else {
      part_[i] = wanted == nullptr ? PartState::fits : PartState::missing;
    }
  }
}

const char* TableState::describe() noexcept {
  if (sql_.fault() != nullptr) {
    return sql_.fault();
  }
  for (int i = 0; i < protection_parts; ++i) {
    const auto part = static_cast<ProtectionPart>(i);
    if (part_[i] != PartState::fits && (part != ProtectionPart::columns || !has_columns_)) {
      const std::string_view name = shortened_name(sql_.name(part));
      return arena_.adopt(sqlite3_mprintf(
          "its %s %.*s %s", part == ProtectionPart::noblob ? "index" : "trigger",
          static_cast<int>(name.size()), name.data(),
          part_[i] == PartState::missing ? "is missing" : "is modified or out of date"));
    }
  }
  return nullptr;
}

bool TableState::compares_columns() const noexcept {
  return has_columns_ &&
         (!layer(Layer::missing_column) ||
          (sql_.missing_column().empty() && part(ProtectionPart::columns) == PartState::fits));
}

bool ProtectedTables::refresh(Connection* connection, Failure* failure) noexcept {
  int64_t version = 0;
  int64_t temp_version = 0;
  if (!read_version(connection, Sql::schema_version, &version, failure) ||
      (temp_version_.known &&
       !read_version(connection, Sql::temp_schema_version, &temp_version, failure))) {
    return false;
  }
  const bool same = version_.value == version && temp_version_.value == temp_version;
  if (version_.known && (same || !layer(Layer::schema_moved))) {
    return true;
  }
  forget();
  if (!read_all(connection, failure)) {
    forget();
    return false;
  }
  // What an open transaction shows may go with it: that is remembered only where Fence hears of
  // the transaction's end.
  in_transaction_ = in_transaction(connection->db);
  if (!in_transaction_ || connection->transaction.enlisted()) {
    version_ = version;
  }
  return true;
}

bool ProtectedTables::read_all(Connection* connection, Failure* failure) noexcept {
  const LimitScope limits(connection->db);  // a row is checked outside of any call of Fence
  Control control;
  ProtectionRow* rows = nullptr;
  if (!look_at_control(connection, &control, failure) ||
      !read_protections(connection, control, &arena_, &rows, failure)) {
    return false;
  }
  file_ = identity_of(control.seal_key);
  seal_key_ = control.seal_key;
  SchemaRows schema;
  if (rows != nullptr && !schema.read(connection, failure)) {
    return false;
  }
  for (const ProtectionRow* row = rows; row != nullptr; row = row->next) {
    auto* entry = arena_.make<Entry>();
    TableState state;
    if (entry == nullptr) {
      break;
    }
    if (row->sound() && !state.read(connection, *row, file_, schema, failure)) {
      return false;
    }
    const char* found = row->sound() ? state.describe() : "";
    const std::string_view name = shortened_name(row->stored.relation);
    const char* fault =
        found == nullptr
            ? nullptr
            : arena_.adopt(sqlite3_mprintf(row->sound() ? table_changed : row_broken,
                                           static_cast<int>(name.size()), name.data(), found));
    if (found == nullptr && !effects_.find(connection, state.sql(), &entry->late, failure)) {
      return false;
    }
    entry->next = entries_;
    entry->relation = row->stored.relation;
    entry->ns = row->stored.ns;
    entry->fault = fault;
    entry->authority = row->stored.authority;
    entry->inserts = row->stored.settings.inserts;
    entry->mode = row->stored.settings.mode;
    entry->compares_columns = state.compares_columns();
    entries_ = entry;
  }
  if (arena_.failed()) {
    failure->out_of_memory();
  }
  temp_version_.known = effects_.was_read();
  return !arena_.failed() &&
         (!temp_version_.known ||
          read_version(connection, Sql::temp_schema_version, &temp_version_.value, failure));
}

ProtectedTables::Entry* ProtectedTables::find(std::string_view relation) const noexcept {
  for (Entry* one = entries_; one != nullptr; one = one->next) {
    if (!relation.empty() && same_name(one->relation, relation)) {
      return one;
    }
  }
  return nullptr;
}

const ProtectedTables::Entry* ProtectedTables::first_fault(std::string_view ns) const noexcept {
  for (const Entry* one = entries_; one != nullptr; one = one->next) {
    if (one->fault != nullptr && one->ns == ns) {
      return one;
    }
  }
  return nullptr;
}

bool ProtectedTables::check_namespace(Connection* connection, std::string_view ns,
                                      Failure* failure) noexcept {
  if (!layer(Layer::protection_check)) {
    return true;
  }
  if (!refresh(connection, failure)) {
    return false;
  }
  if (first_fault(ns) != nullptr) {
    // A protection may have been taken back without any change of the schema.
    forget();
    if (!refresh(connection, failure)) {
      return false;
    }
  }
  const Entry* broken = first_fault(ns);
  return broken == nullptr || refuse(reasons::table_unsound, broken->fault, failure);
}

bool ProtectedTables::read_binding(Connection* connection, Entry* entry,
                                   Failure* failure) noexcept {
  if (entry->space_known && connection->transaction.tables_compared) {
    return true;
  }
  const LimitScope limits(connection->db);
  NamespaceState state;
  StoredSpace space;
  bool found = false;
  if (!read_namespace(connection, entry->ns, &state, failure) ||
      (state.space.bound() &&
       !find_space(connection, state.seal_key, state.space.name(), &space, &found, failure))) {
    return false;
  }
  entry->space = state.space;
  entry->shards = found ? static_cast<int>(space.shards) : 0;
  entry->space_known = true;
  return true;
}

// What is stored of a protection that was changed says nothing of its authority.
bool ProtectedTables::find_fault_in(Connection* connection, std::string_view space,
                                    const Entry** found, Failure* failure) noexcept {
  *found = nullptr;
  for (Entry* one = entries_; one != nullptr; one = one->next) {
    if (one->fault == nullptr) {
      continue;
    }
    one->space_known = false;
    if (!read_binding(connection, one, failure)) {
      return false;
    }
    if (one->space.name() == space) {
      *found = one;
      break;
    }
  }
  return true;
}

bool ProtectedTables::check_space(Connection* connection, std::string_view space,
                                  Failure* failure) noexcept {
  const Entry* broken = nullptr;
  if (!layer(Layer::protection_check)) {
    return true;
  }
  if (!refresh(connection, failure) || !find_fault_in(connection, space, &broken, failure)) {
    return false;
  }
  if (broken != nullptr) {
    // As check_namespace does.
    forget();
    if (!refresh(connection, failure) || !find_fault_in(connection, space, &broken, failure)) {
      return false;
    }
  }
  return broken == nullptr || refuse(reasons::table_unsound, broken->fault, failure);
}

bool ProtectedTables::find_rule(Connection* connection, std::string_view relation, TableRule* rule,
                                Failure* failure) noexcept {
  Failure unread;
  if ((!connection->transaction.tables_compared || !version_.known) &&
      !refresh(connection, &unread)) {
    // check_table names what is wrong with the protection. But no assertion would help against an
    // error of SQLite or in a file of another format, so those are reported first.
    const Reason* reason = unread.refusal().reason;
    if (unread.code() == Code::none || reason == &reasons::older_format ||
        reason == &reasons::unknown_format) {
      *failure = unread;
      return false;
    }
    return true;
  }
  if (last_ == nullptr || last_->relation != relation) {
    last_ = find(relation);
  }
  if (last_ == nullptr) {
    return true;
  }
  *rule = {last_->authority,        {},         0, last_->relation, last_->inserts, last_->mode,
           last_->compares_columns, last_->late};
  if (last_->authority == Authority::epoch || last_->authority == Authority::delegation) {
    return true;
  }
  if (!read_binding(connection, last_, failure)) {
    return false;
  }
  rule->space = last_->space.name();
  rule->shards = last_->shards;
  return true;
}

// The whole text of a statement is read, which may list as many rows as are checked. So a harmless
// one is remembered, if Fence hears of the next.
bool ProtectedTables::check_replace(Connection* connection, Entry* entry,
                                    Failure* failure) noexcept {
  const Transaction& transaction = connection->transaction;
  Maybe<uint64_t>* harmless = &entry->harmless_statement;
  if (entry->mode != ProtectMode::refuse ||
      transaction.overrides.find({}, entry->relation) != nullptr ||
      (harmless->known && harmless->value == transaction.statement_number)) {
    return true;
  }
  if (entry->late.may_replace(connection->db) &&
      effects_.may_change_own_row(connection->db, entry->relation, failure)) {
    return !failure->failed() && refuse(unchecked_replace, "", failure);
  }
  if (transaction.enlisted()) {
    *harmless = transaction.statement_number;
  }
  return true;
}

bool ProtectedTables::check_table(Connection* connection, std::string_view relation,
                                  std::string_view file, Authority* authority,
                                  Failure* failure) noexcept {
  if (!layer(Layer::protection_check)) {
    return true;
  }
  bool* compared = &connection->transaction.tables_compared;
  if (!*compared || !version_.known) {
    if (!refresh(connection, failure)) {
      return false;
    }
    copies_.forget();
    for (Entry* one = entries_; one != nullptr; one = one->next) {
      one->space_known = false;
    }
    *compared = true;
  }
  bool copy_written = false;
  if (!copies_.find_written(connection, seal_key_, &copy_written, failure)) {
    return false;
  }
  if ((file != file_.text || copy_written) && layer(Layer::file_check)) {
    return refuse(other_file, "", failure);
  }
  if (last_ == nullptr || last_->relation != relation) {
    last_ = find(relation);
  }
  if (last_ == nullptr) {
    return refuse(not_registered, "", failure);
  }
  *authority = last_->authority;
  if (last_->late.by_own_row && !check_replace(connection, last_, failure)) {
    return false;
  }
  return last_->fault == nullptr || refuse(reasons::table_unsound, last_->fault, failure);
}

bool ProtectedTables::may_protect(std::string_view relation) const noexcept {
  return !version_.known || find(relation) != nullptr;
}

void ProtectedTables::end_transaction(bool rolled_back) noexcept {
  if (in_transaction_ && rolled_back) {
    forget();
  }
  in_transaction_ = false;
}

void ProtectedTables::forget() noexcept {
  entries_ = nullptr;
  last_ = nullptr;
  version_ = temp_version_ = Maybe<int64_t>();
  in_transaction_ = false;
  effects_.forget();
  arena_.clear();
}

}  // namespace fence

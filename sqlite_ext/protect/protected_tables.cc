// A statement that fails can roll the transaction back, and that frees the entries. So nothing here
// touches an entry or a row after a failure.
#include "sqlite_ext/protect/protected_tables.h"

#include "core/base/layer.h"
#include "sqlite_ext/protect/refuse.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/txn/feature_hooks.h"
#include "sqlite_ext/txn/transaction.h"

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

// PRAGMA temp_store closes temp, and SQLite would still run a pragma that was prepared for it.
int64_t read_temp_version(Call& call) {
  const bool is_closed = sqlite3_db_readonly(call.db(), "temp") < 0;
  return is_closed ? 0 : ask_number(call, Sql::temp_schema_version);
}

// No assertion would help against an error of SQLite, or in a file of another format.
bool is_beyond_assertions(const Failure& failure) {
  const Reason* reason = failure.refusal().reason;
  return failure.code() == Code::none || reason == &reasons::older_format ||
         reason == &reasons::unknown_format;
}

}  // namespace

void ProtectedTables::refresh(Call& call) {
  const int64_t version = ask_number(call, Sql::schema_version);
  const int64_t temp_version = temp_version_.known ? read_temp_version(call) : 0;
  const bool same = version_.value == version && temp_version_.value == temp_version;
  if (!call.ok() || (version_.known && (same || !layer(Layer::schema_moved)))) {
    return;
  }
  forget();
  read_all(call);
  if (!call.ok()) {
    return forget();
  }
  // What an open transaction shows may be undone with it. So that is only remembered if Fence hears
  // of the transaction's end.
  in_transaction_ = in_transaction(call.db());
  if (!in_transaction_ || call.transaction().enlisted()) {
    version_ = version;
  }
}

void ProtectedTables::read_all(Call& call) {
  const LimitScope limits(call.db());  // A row is checked outside of any call of Fence.
  const Control control = look_at_control(call);
  const ProtectionRow* row = read_protections(call, control, arena_);
  if (!call.ok()) {
    return;
  }
  file_ = identity_of(control.seal_key);
  seal_key_ = control.seal_key;
  SchemaRows schema;
  if (row != nullptr) {
    schema.read(call);
  }
  while (row != nullptr && call.ok()) {
    add_entry(call, *std::exchange(row, row->next), schema);
  }
  if (effects_.was_read()) {
    temp_version_ = read_temp_version(call);
  }
}

void ProtectedTables::add_entry(Call& call, const ProtectionRow& row, const SchemaRows& schema) {
  TableState state;
  const char* found = "";
  if (row.sound()) {
    state.read(call, row, file_, schema);
    found = state.describe(call);
  }
  const LateConflicts late = found == nullptr ? effects_.find(call, state.sql()) : LateConflicts();
  Entry* entry = call.ok() ? arena_.make<Entry>() : nullptr;
  if (entry == nullptr) {
    return call.require_memory(false);
  }
  if (found != nullptr) {
    const std::string_view name = shortened_name(row.stored.relation);
    entry->fault = arena_.adopt(sqlite3_mprintf(row.sound() ? table_changed : row_broken,
                                                static_cast<int>(name.size()), name.data(), found));
    call.require_memory(entry->fault != nullptr);
  }
  entry->rule.relation = row.stored.relation;
  entry->rule.authority = row.stored.authority;
  entry->rule.inserts = row.stored.settings.inserts;
  entry->rule.mode = row.stored.settings.mode;
  entry->rule.compares_columns = state.compares_columns();
  entry->rule.late = late;
  entry->ns = row.stored.ns;
  entry->next = std::exchange(entries_, entry);
}

void ProtectedTables::read_binding(Call& call, Entry& entry) {
  if (entry.space_known && call.transaction().tables_compared) {
    return;
  }
  const LimitScope limits(call.db());
  const NamespaceState state = read_namespace(call, entry.ns);
  const std::optional<StoredSpace> space =
      state.space.bound() ? find_space(call, state.seal_key, state.space.name()) : std::nullopt;
  if (call.ok()) {
    entry.space = state.space;
    entry.shards = space ? static_cast<int>(space->shards) : 0;
    entry.space_known = true;
  }
}

ProtectedTables::Entry* ProtectedTables::find(std::string_view relation) const {
  for (Entry* one = entries_; one != nullptr; one = one->next) {
    if (!relation.empty() && same_name(one->rule.relation, relation)) {
      return one;
    }
  }
  return nullptr;
}

inline ProtectedTables::Entry* ProtectedTables::find_as_last(std::string_view relation) {
  if (last_ == nullptr || last_->rule.relation != relation) {
    last_ = find(relation);
  }
  return last_;
}

// Refuses if a table has a fault and concerns(Entry&) holds for it.
void ProtectedTables::check_sound(Call& call, auto concerns) {
  const auto find_fault = [&]() -> const char* {
    refresh(call);
    for (Entry* one = entries_; one != nullptr && call.ok();) {
      Entry& entry = *std::exchange(one, one->next);
      if (entry.fault != nullptr && concerns(entry)) {
        return entry.fault;
      }
    }
    return nullptr;
  };
  if (!layer(Layer::protection_check) || find_fault() == nullptr) {
    return;
  }
  forget();  // A protection may have been taken back without any change of the schema.
  if (const char* fault = find_fault()) {
    call.refuse(refusal_of(reasons::table_unsound, fault));
  }
}

void ProtectedTables::check_namespace(Call& call, std::string_view ns) {
  check_sound(call, [&](const Entry& entry) { return entry.ns == ns; });
}

// The authority is not asked, because what is stored of a changed protection says nothing.
void ProtectedTables::check_space(Call& call, std::string_view space) {
  check_sound(call, [&](Entry& entry) {
    entry.space_known = false;
    read_binding(call, entry);
    return call.ok() && entry.space.name() == space;
  });
}

TableRule ProtectedTables::find_rule(Call& call, std::string_view relation) {
  if (!call.transaction().tables_compared || !version_.known) {
    Attempt attempt(call);
    refresh(attempt);
    if (!attempt.ok()) {
      if (is_beyond_assertions(attempt.failure())) {
        call.adopt(attempt);
      }
      return {};  // Otherwise check_table names what is wrong.
    }
  }
  Entry* entry = call.ok() ? find_as_last(relation) : nullptr;
  if (entry == nullptr) {
    return {};
  }
  TableRule rule = entry->rule;
  if (rule.authority == Authority::epoch || rule.authority == Authority::delegation) {
    return rule;
  }
  read_binding(call, *entry);
  if (!call.ok()) {
    return {};
  }
  rule.space = entry->space.name();
  rule.shards = entry->shards;
  return rule;
}

// This reads the whole text of a statement, which may list as many rows as are checked. So a
// harmless statement is remembered, if Fence hears of the next one.
void ProtectedTables::check_replace(Call& call, Entry& entry) {
  const Transaction& transaction = call.transaction();
  Maybe<uint64_t>& harmless = entry.harmless_statement;
  if (entry.rule.mode != ProtectMode::refuse ||
      transaction.overrides.find({}, entry.rule.relation) != nullptr ||
      (harmless.known && harmless.value == transaction.statement_number)) {
    return;
  }
  if (entry.rule.late.may_replace(call.db()) &&
      effects_.may_change_own_row(call, entry.rule.relation)) {
    call.refuse(unchecked_replace);
  } else if (call.ok() && transaction.enlisted()) {
    harmless = transaction.statement_number;
  }
}

Authority ProtectedTables::check_table(Call& call, std::string_view relation,
                                       std::string_view file) {
  if (!layer(Layer::protection_check)) {
    return Authority::epoch;
  }
  bool& compared = call.transaction().tables_compared;
  if (!compared || !version_.known) {
    refresh(call);
    if (!call.ok()) {
      return Authority::epoch;
    }
    copies_.forget();
    for (Entry* one = entries_; one != nullptr; one = one->next) {
      one->space_known = false;
    }
    compared = true;
  }
  const bool is_of_main = !copies_.any_written(call, seal_key_) && file == file_.text;
  call.require(is_of_main || !layer(Layer::file_check), other_file);
  Entry* entry = call.ok() ? find_as_last(relation) : nullptr;
  if (entry == nullptr) {
    call.refuse(not_registered);
    return Authority::epoch;
  }
  if (entry->rule.late.by_own_row) {
    check_replace(call, *entry);
  }
  if (entry->fault != nullptr) {
    call.refuse(refusal_of(reasons::table_unsound, entry->fault));
  }
  return entry->rule.authority;
}

bool ProtectedTables::may_protect(std::string_view relation) const {
  return !version_.known || find(relation) != nullptr;
}

void ProtectedTables::end_transaction(bool rolled_back) {
  if (in_transaction_ && rolled_back) {
    forget();
  }
  in_transaction_ = false;
}

void ProtectedTables::forget() {
  entries_ = nullptr;
  last_ = nullptr;
  version_ = temp_version_ = Maybe<int64_t>();
  in_transaction_ = false;
  effects_.forget();
  arena_.clear();
}

void check_protected_tables(Call& call, std::string_view ns) {
  call.connection()->protected_tables.check_namespace(call, ns);
}

void forget_protected_tables(Connection* connection) { connection->protected_tables.forget(); }

void end_transaction_of_protected_tables(Connection* connection, bool rolled_back) {
  connection->protected_tables.end_transaction(rolled_back);
}

}  // namespace fence

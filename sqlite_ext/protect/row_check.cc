// fence_check_v1: what the triggers of protected tables ask about each row. Its name carries a
// version: a file written for a later check refuses this build, and without the extension no
// statement that would fire such a trigger can be prepared.
#include <cmath>

#include "core/base/layer.h"
#include "core/base/number.h"
#include "core/hash/ring_hash.h"
#include "core/protect/protection.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/protect/unasserted.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/state/log_store.h"

namespace fence {

namespace {

const Reason row_unnumbered = {Code::configuration,
                               "cannot store rowid -1 in a protected table, because SQLite also "
                               "uses -1 for a rowid that is not assigned yet",
                               "use another rowid"};

std::string_view text_of(sqlite3_value* value) noexcept {
  const auto* text = reinterpret_cast<const char*>(sqlite3_value_text(value));
  return text == nullptr ? std::string_view()
                         : std::string_view(text, static_cast<size_t>(sqlite3_value_bytes(value)));
}

// The key of a row, of the value of its one key column or of what fence_key has made.
class RowKey {
 public:
  explicit RowKey(sqlite3_value* value) noexcept {
    switch (sqlite3_value_type(value)) {
      case SQLITE_INTEGER:
        put_integer(sqlite3_value_int64(value));
        break;
      case SQLITE_FLOAT:
        put_real(sqlite3_value_double(value));
        break;
      case SQLITE_TEXT:
        text_ = text_of(value);
        break;
      case SQLITE_NULL:
        fault_ = "is NULL";
        refusal_ = static_cast<const Refusal*>(sqlite3_value_pointer(value, key_refusal_type));
        break;
      default:
        fault_ = "is a BLOB";
    }
  }

  // Why nobody could own it, or nullptr.
  const char* fault() const noexcept { return fault_; }
  // The same for a key of several columns, if fence_row_key_v1 has said why.
  const Refusal* refusal() const noexcept { return refusal_; }
  std::string_view text() const noexcept { return text_; }

  // Is it asserted? What is, can be owned; so what its text is made of is asked of others only.
  bool is_asserted(const AssertedKeys& keys, std::string_view ns) noexcept {
    if (fault_ != nullptr || keys.find(ns, text_) != nullptr) {
      return fault_ == nullptr;
    }
    const NameFault found = check_key(text_);
    fault_ = found == NameFault::none ? nullptr : describe(found);
    return false;
  }

 private:
  void put_integer(int64_t number) noexcept {
    TextSink sink(number_, sizeof number_);
    sink.put_number(number);
    text_ = {number_, sink.size()};
  }
  void put_real(double real) noexcept {
    const ParsedNumber number = integer_from_double(real);
    if (number.ok) {
      put_integer(number.value);
    } else {
      fault_ = "is a REAL that is not a whole number within 2^53-1";
    }
  }

  char number_[24];
  std::string_view text_;
  const char* fault_ = nullptr;
  const Refusal* refusal_ = nullptr;
};

enum Argument : int {
  arg_table,
  arg_namespace,
  arg_key,
  arg_file,
  arg_rowid,
  arg_insert,
  argument_count
};

bool check_numbered(int count, sqlite3_value** values, Failure* failure) noexcept {
  if (count > arg_rowid && sqlite3_value_type(values[arg_rowid]) == SQLITE_INTEGER &&
      sqlite3_value_int64(values[arg_rowid]) == -1) {
    failure->refuse(row_unnumbered);
  }
  return !failure->failed();
}

bool check_invalid_key(Connection* connection, CheckedRow* row, const RowKey& key,
                       Failure* failure) noexcept {
  TableRule rule;
  if (!connection->protected_tables.find_rule(connection, row->table, &rule, failure)) {
    return false;
  }
  if (admit_unasserted(connection, row, &rule, failure) || failure->failed()) {
    return !failure->failed();
  }
  Refusal refusal;
  refusal.reason = &reasons::bad_row_key;
  refusal.fault = key.fault();
  refusal.ns = row->ns;
  failure->refuse(key.refusal() == nullptr ? refusal : *key.refusal());
  return false;
}

bool refuse_unasserted(CheckedRow* row, const TableRule& rule, int shard,
                       Failure* failure) noexcept {
  TextSink(row->shown, sizeof row->shown).put(shortened_name(row->table));
  Refusal refusal;
  refusal.reason = &reasons::not_asserted;
  refusal.fault = row->shown;
  refusal.ns = row->ns;
  refusal.key = row->key;
  if (rule.authority == Authority::delegation) {
    refusal.reason = &reasons::delegation_not_asserted;
  } else if (rule.authority == Authority::shard) {
    refusal.reason = rule.shards > 0 ? &reasons::shard_not_asserted : &reasons::no_space_of_table;
    if (rule.shards > 0) {
      refusal.space = rule.space;
      refusal.shard = shard;
    }
  }
  failure->refuse(refusal);
  return false;
}

// The owner of a shard need not claim its keys, so an older claim of one stands unopposed. Where
// either opens a row, the claim counts while its owner has the shard, too.
bool check_has_shard(Connection* connection, const CheckedRow& row, Failure* failure) noexcept {
  const LimitScope limits(connection->db);
  OwnerCall call;
  call.name = {row.ns, row.key};
  LogState log;
  if (read_log(connection, call, nullptr, &log, failure) &&
      judge_owner_of_key(connection, log.seal_key, log.space.name(), row.key,
                         {log.record.epoch, log.record.writer}, failure)) {
    return true;
  }
  failure->name_key(row.ns, row.key);
  return false;
}

bool opens_by_epoch(Authority authority) noexcept {
  return authority == Authority::epoch || authority == Authority::any;
}

// Has the transaction asserted what opens the row: its key, its shard, a delegation, or one of
// them?
bool check_asserted(Connection* connection, CheckedRow* row, Failure* failure) noexcept {
  TableRule rule;
  if (!connection->protected_tables.find_rule(connection, row->table, &rule, failure)) {
    return false;
  }
  const bool by_lock = rule.authority == Authority::delegation || rule.authority == Authority::any;
  if (by_lock && connection->transaction.locks.find(row->ns, row->key) != nullptr) {
    return true;
  }
  const int shard = rule.shards > 0 ? shard_of(row->key, rule.shards) : 0;
  const AssertedKeys& shards = connection->transaction.shards;
  if (rule.shards > 0 && shards.find(rule.space, ShardText(shard).view()) != nullptr) {
    return true;
  }
  if (row->key_asserted && opens_by_epoch(rule.authority)) {
    return rule.shards == 0 || check_has_shard(connection, *row, failure);
  }
  return admit_unasserted(connection, row, &rule, failure) ||
         (!failure->failed() && refuse_unasserted(row, rule, shard, failure));
}

// A key that is asserted opens the row of most tables, and what is asked of these is not more.
bool check_authority(Connection* connection, CheckedRow* row, Failure* failure) noexcept {
  const bool checked = layer(Layer::row_check);
  Authority authority = Authority::epoch;
  if (!row->key_asserted && checked && !check_asserted(connection, row, failure)) {
    return false;
  }
  return connection->protected_tables.check_table(connection, row->table, row->file, &authority,
                                                  failure) &&
         (authority == Authority::epoch || !row->key_asserted || !checked ||
          check_asserted(connection, row, failure));
}

// A transaction can change the schema after its first write. REPLACE would delete rows unchecked
// through a unique index that it has added since.
void follow_schema(Connection* connection) noexcept {
  Transaction& transaction = connection->transaction;
  if (transaction.statement_compared || !transaction.enlisted()) {
    return;
  }
  Failure unread;  // check_table tries again, and reports it
  transaction.tables_compared =
      transaction.tables_compared && connection->protected_tables.refresh(connection, &unread);
  transaction.statement_compared = true;
}

// Most rows are of the same table as the one before and have their key asserted. False says
// nothing.
bool is_plainly_open(const Connection& connection, sqlite3_value** values) noexcept {
  const Transaction& transaction = connection.transaction;
  if (transaction.keys.size() == 0) {
    return false;  // or each row of a backfill would have its key made twice
  }
  const auto* table = reinterpret_cast<const char*>(sqlite3_value_text(values[arg_table]));
  const auto* file = reinterpret_cast<const char*>(sqlite3_value_text(values[arg_file]));
  return transaction.tables_compared && !transaction.doomed && table != nullptr &&
         file != nullptr && connection.protected_tables.is_last_and_plain(table, file) &&
         AttachedCopies::none_attached(connection.db) &&
         RowKey(values[arg_key]).is_asserted(transaction.keys, text_of(values[arg_namespace]));
}

void check_row(sqlite3_context* context, int count, sqlite3_value** values) noexcept {
  auto* connection = static_cast<Connection*>(sqlite3_user_data(context));
  if (connection->probe.active) {
    ++connection->probe.functions;
    return;
  }
  follow_schema(connection);
  if (count == arg_rowid && is_plainly_open(*connection, values)) {
    sqlite3_result_int(context, 1);
    return;
  }
  CheckedRow row;
  row.table = text_of(values[arg_table]);
  row.ns = text_of(values[arg_namespace]);
  row.file = text_of(values[arg_file]);
  RowKey key(values[arg_key]);
  row.key_asserted = key.is_asserted(connection->transaction.keys, row.ns);
  row.key = key.text();
  row.has_valid_key = key.fault() == nullptr;
  row.is_insert = count > arg_insert;
  Failure failure;
  if (check_not_doomed(connection, &failure) &&
      (row.has_valid_key || check_invalid_key(connection, &row, key, &failure)) &&
      check_numbered(count, values, &failure) &&
      (!row.has_valid_key || check_authority(connection, &row, &failure))) {
    sqlite3_result_int(context, 1);
    return;
  }
  if (failure.code() == Code::not_asserted) {
    connection->evidence.keep(failure.refusal());
  }
  fail_assertion(context, connection, failure);
}

// fence_columns_v1(table, file): can the check of this UPDATE be left to the trigger for columns?
void check_columns(sqlite3_context* context, int, sqlite3_value** values) noexcept {
  auto* connection = static_cast<Connection*>(sqlite3_user_data(context));
  if (connection->probe.active) {
    ++connection->probe.functions;
    return;
  }
  const std::string_view table = text_of(values[0]);
  TableRule rule;
  Failure failure;
  if (!writes_main(*connection) ||
      (check_not_doomed(connection, &failure) &&
       check_shared_table(connection, table, text_of(values[1]), &rule, &failure))) {
    sqlite3_result_int(context, rule.compares_columns ? 1 : 0);
  } else {
    fail_assertion(context, connection, failure);
  }
}

// sqlite3_value_blob comes first, so that a text is not converted to another encoding.
std::string_view bytes_of(sqlite3_value* value) noexcept {
  const auto* bytes = static_cast<const char*>(sqlite3_value_blob(value));
  return {bytes, bytes == nullptr ? 0 : static_cast<size_t>(sqlite3_value_bytes(value))};
}

bool is_same(sqlite3_value* left, sqlite3_value* right) noexcept {
  const int type = sqlite3_value_type(left);
  if (type != sqlite3_value_type(right)) {
    return false;
  }
  if (type == SQLITE_INTEGER) {
    return sqlite3_value_int64(left) == sqlite3_value_int64(right);
  }
  if (type == SQLITE_FLOAT) {
    const double one = sqlite3_value_double(left);
    const double other = sqlite3_value_double(right);
    return one == other && std::signbit(one) == std::signbit(other);
  }
  return bytes_of(left) == bytes_of(right);
}

// fence_same_v1(old, new): do they have the same type and bytes? IS would apply a collation, and
// take 1 for 1.0.
void compare_values(sqlite3_context* context, int, sqlite3_value** values) noexcept {
  auto* connection = static_cast<Connection*>(sqlite3_user_data(context));
  connection->probe.functions += connection->probe.active ? 1 : 0;
  sqlite3_result_int(context, is_same(values[0], values[1]) ? 1 : 0);
}

constexpr struct {
  const char* name;
  int arity;
  void (*function)(sqlite3_context*, int, sqlite3_value**);
} trigger_functions[] = {
    {row_check_name, arg_rowid, check_row},      {row_check_name, arg_insert, check_row},
    {row_check_name, argument_count, check_row}, {"fence_columns_v1", 2, check_columns},
    {"fence_same_v1", 2, compare_values},        {"fence_row_key_v1", -1, fence_row_key},
};

}  // namespace

bool row_check_reached(Connection* connection) noexcept {
  return functions_reached(
      connection,
      "SELECT fence_check_v1(0, 0, 0, 0), fence_check_v1(0, 0, 0, 0, 0),"
      " fence_check_v1(0, 0, 0, 0, 0, 0), fence_columns_v1(0, 0), fence_same_v1(0, 0)",
      5);
}

int register_row_check(Connection* connection) noexcept {
  // They can only refuse or report a write, so they are safe to run under trusted_schema = OFF.
  const int flags = SQLITE_UTF8 | (layer(Layer::innocuous) ? SQLITE_INNOCUOUS : 0);
  for (const auto& one : trigger_functions) {
    ++connection->references;
    const int rc =
        sqlite3_create_function_v2(connection->db, one.name, one.arity, flags, connection,
                                   one.function, nullptr, nullptr, release_connection);
    if (rc != SQLITE_OK) {
      return rc;
    }
  }
  return SQLITE_OK;
}

}  // namespace fence

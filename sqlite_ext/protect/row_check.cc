// fence_check_v1: what the triggers of protected tables ask about each row. Its name carries a
// version: a file written for a later check refuses this build, and without the extension no
// statement that would fire such a trigger can be prepared.
#include <cmath>

#include "core/base/layer.h"
#include "core/base/number.h"
#include "core/hash/ring_hash.h"
#include "core/protect/protection.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/protect/refuse.h"
#include "sqlite_ext/protect/unasserted.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/state/log_store.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

const Reason row_unnumbered = {Code::configuration,
                               "cannot store rowid -1 in a protected table, because SQLite also "
                               "uses -1 for a rowid that is not assigned yet",
                               "use another rowid"};

// The key of a row comes from the value of its one key column, or from what fence_key has made.
class RowKey {
 public:
  explicit RowKey(sqlite3_value* value) {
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

  // Says why nobody could own it, or returns null.
  const char* fault() const { return fault_; }
  // The same for a key of several columns, if fence_row_key_v1 has said why.
  const Refusal* refusal() const { return refusal_; }
  std::string_view text() const { return text_; }

  // An asserted key is a valid one, so only the text of another key is checked.
  bool is_asserted(const AssertedKeys& keys, std::string_view ns) {
    if (fault_ != nullptr || keys.find(ns, text_) != nullptr) {
      return fault_ == nullptr;
    }
    const NameFault found = check_key(text_);
    fault_ = found == NameFault::none ? nullptr : describe(found);
    return false;
  }

 private:
  void put_integer(int64_t number) {
    TextSink sink(number_, sizeof number_);
    sink.put_number(number);
    text_ = {number_, sink.size()};
  }
  void put_real(double real) {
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

enum Argument { arg_table, arg_namespace, arg_key, arg_file, arg_rowid, arg_insert, arg_count };

void check_invalid_key(Call& call, CheckedRow& row, const RowKey& key) {
  TableRule rule = call.connection()->protected_tables.find_rule(call, row.table);
  if (admit_unasserted(call, row, rule)) {
    return;
  }
  Refusal refusal = refusal_of(reasons::bad_row_key, key.fault());
  refusal.ns = row.ns;
  call.refuse(key.refusal() == nullptr ? refusal : *key.refusal());
}

void refuse_unasserted(Call& call, CheckedRow& row, const TableRule& rule, int shard) {
  Refusal refusal = row.refusal(reasons::not_asserted);
  if (rule.authority == Authority::delegation) {
    refusal.reason = &reasons::delegation_not_asserted;
  } else if (rule.authority == Authority::shard && rule.shards == 0) {
    refusal.reason = &reasons::no_space_of_table;
  } else if (rule.authority == Authority::shard) {
    refusal.reason = &reasons::shard_not_asserted;
    refusal.space = rule.space;
    refusal.shard = shard;
  }
  call.refuse(refusal);
}

// The owner of a shard need not claim its keys, so an older claim of one stands unopposed. If
// either opens a row, the claim therefore only counts while its owner has the shard too.
void check_has_shard(Call& call, const CheckedRow& row) {
  const LimitScope limits(call.db());
  OwnerCall caller;
  caller.name = {row.ns, row.key};
  const LogState log = read_log(call, caller, nullptr);
  check_owner_of_key(call, log.seal_key, log.space.name(), row.key,
                     {log.record.epoch, log.record.writer});
  call.rename_refusal(caller.name);
}

// Refuses unless the transaction has asserted what opens the row (its key, its shard, a delegation,
// or any of them), or the row may pass without that.
void check_asserted(Call& call, CheckedRow& row) {
  const Transaction& transaction = call.transaction();
  TableRule rule = call.connection()->protected_tables.find_rule(call, row.table);
  const bool by_lock = rule.authority == Authority::delegation || rule.authority == Authority::any;
  if (!call.ok() || (by_lock && transaction.locks.find(row.ns, row.key) != nullptr)) {
    return;
  }
  const int shard = rule.shards > 0 ? shard_of(row.key, rule.shards) : 0;
  if (rule.shards > 0 && transaction.shards.find(rule.space, ShardText(shard).view()) != nullptr) {
    return;
  }
  const bool by_epoch = rule.authority == Authority::epoch || rule.authority == Authority::any;
  if (row.key_asserted && by_epoch) {
    if (rule.shards > 0) {
      check_has_shard(call, row);
    }
  } else if (!admit_unasserted(call, row, rule)) {
    refuse_unasserted(call, row, rule, shard);
  }
}

// An asserted key opens the rows of most tables, so their rule need not be looked up.
void check_authority(Call& call, CheckedRow& row) {
  if (!row.key_asserted && layer(Layer::row_check)) {
    check_asserted(call, row);
  }
  ProtectedTables& tables = call.connection()->protected_tables;
  const Authority authority = tables.check_table(call, row.table, row.file);
  if (row.key_asserted && authority != Authority::epoch && layer(Layer::row_check)) {
    check_asserted(call, row);
  }
}

void answer(Call& call, sqlite3_context* context, int result) {
  if (call.ok()) {
    sqlite3_result_int(context, result);
  } else {
    doom_if_refused(call);
    call.failure().raise(context);
  }
}

// This and follow_schema are not inlined, which keeps their Call out of the frame of check_row.
[[gnu::noinline]] void check_row_fully(Connection* connection, sqlite3_context* context, int count,
                                       sqlite3_value** values) {
  CheckedRow row;
  row.table = text_of(values[arg_table]);
  row.ns = text_of(values[arg_namespace]);
  row.file = text_of(values[arg_file]);
  RowKey key(values[arg_key]);
  row.key_asserted = key.is_asserted(connection->transaction.keys, row.ns);
  row.key = key.text();
  row.has_valid_key = key.fault() == nullptr;
  row.is_insert = count > arg_insert;

  Call call(connection);
  check_not_doomed(call);
  if (!row.has_valid_key) {
    check_invalid_key(call, row, key);
  }
  if (count > arg_rowid && sqlite3_value_type(values[arg_rowid]) == SQLITE_INTEGER) {
    call.require(sqlite3_value_int64(values[arg_rowid]) != -1, row_unnumbered);
  }
  if (row.has_valid_key) {
    check_authority(call, row);
  }
  if (call.failure().code() == Code::not_asserted) {
    connection->evidence.keep(call.failure().refusal());
  }
  answer(call, context, 1);
}

// A transaction can change the schema after its first write. REPLACE would delete rows unchecked
// through a unique index that it has added since.
[[gnu::noinline]] void follow_schema(Connection* connection) {
  Transaction& transaction = connection->transaction;
  if (transaction.tables_compared) {
    Call unreported(connection);  // check_table tries again, and reports a failure.
    connection->protected_tables.refresh(unreported);
    transaction.tables_compared = unreported.ok();
  }
  transaction.statement_compared = true;
}

// Most rows are of the same table as the one before, and have their key asserted. Any other row
// may still be open.
bool is_plainly_open(const Connection& connection, sqlite3_value** values) {
  const Transaction& transaction = connection.transaction;
  if (transaction.keys.size() == 0) {
    return false;  // Otherwise each row of a backfill would have its key made twice.
  }
  const auto* table = reinterpret_cast<const char*>(sqlite3_value_text(values[arg_table]));
  const auto* file = reinterpret_cast<const char*>(sqlite3_value_text(values[arg_file]));
  return transaction.tables_compared && !transaction.doomed && table != nullptr &&
         file != nullptr && connection.protected_tables.is_last_and_plain(table, file) &&
         none_attached(connection.db) &&
         RowKey(values[arg_key]).is_asserted(transaction.keys, text_of(values[arg_namespace]));
}

void check_row(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  if (connection->probe.active) {
    ++connection->probe.functions;
    return;
  }
  if (!connection->transaction.statement_compared && connection->transaction.enlisted()) {
    follow_schema(connection);
  }
  if (count == arg_rowid && is_plainly_open(*connection, values)) {
    sqlite3_result_int(context, 1);
  } else {
    check_row_fully(connection, context, count, values);
  }
}

// fence_columns_v1(table, file): can the check of this UPDATE be left to the trigger for columns?
void check_columns(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  if (connection->probe.active) {
    ++connection->probe.functions;
    return;
  }
  if (!writes_main(connection->db)) {
    return sqlite3_result_int(context, 0);
  }
  Call call(connection);
  check_not_doomed(call);
  const TableRule rule = check_shared_table(call, text_of(values[0]), text_of(values[1]));
  answer(call, context, rule.compares_columns ? 1 : 0);
}

// sqlite3_value_blob comes first, so that a text is not converted to another encoding.
std::string_view bytes_of(sqlite3_value* value) {
  const auto* bytes = static_cast<const char*>(sqlite3_value_blob(value));
  return {bytes, bytes == nullptr ? 0 : static_cast<size_t>(sqlite3_value_bytes(value))};
}

bool is_same(sqlite3_value* left, sqlite3_value* right) {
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
void compare_values(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  connection->probe.functions += connection->probe.active ? 1 : 0;
  sqlite3_result_int(context, is_same(values[0], values[1]) ? 1 : 0);
}

constexpr struct {
  const char* name;
  int arity;
  void (*function)(sqlite3_context*, int, sqlite3_value**);
} trigger_functions[] = {
    {row_check_name, arg_rowid, check_row}, {row_check_name, arg_insert, check_row},
    {row_check_name, arg_count, check_row}, {"fence_columns_v1", 2, check_columns},
    {"fence_same_v1", 2, compare_values},   {"fence_row_key_v1", -1, fence_row_key},
};

}  // namespace

bool row_check_reached(Connection* connection) {
  return functions_reached(
      connection,
      "SELECT fence_check_v1(0, 0, 0, 0), fence_check_v1(0, 0, 0, 0, 0),"
      " fence_check_v1(0, 0, 0, 0, 0, 0), fence_columns_v1(0, 0), fence_same_v1(0, 0)",
      5);
}

int register_row_check(Connection* connection) {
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

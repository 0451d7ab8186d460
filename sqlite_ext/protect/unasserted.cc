#include "sqlite_ext/protect/unasserted.h"

namespace fence {

namespace {

void log_write(CheckedRow* row) noexcept {
  TextSink(row->shown, sizeof row->shown).put(shortened_name(row->table));
  Refusal report;
  report.reason = row->has_valid_key ? &reasons::warned_write : &reasons::warned_bad_key;
  report.fault = row->shown;
  report.ns = row->ns;
  report.key = row->has_valid_key ? row->key : std::string_view();
  Failure rendered;
  rendered.refuse(report);
  sqlite3_log(SQLITE_WARNING, "%s", rendered.message());
}

// warned_at is written in the statement that writes the row, so whatever undoes one undoes both.
bool report_write(Connection* connection, CheckedRow* row, std::string_view relation,
                  Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  if (transaction.warned.find({}, relation) != nullptr) {
    return true;
  }
  if (connection->in_call) {
    failure->refuse(reasons::nested_call);  // its statements and its ticket are in use
    return false;
  }
  // A rollback of the statement below would free the remembered name.
  Arena arena;
  const char* name = arena.copy(relation);
  const bool is_first = transaction.reported.find({}, relation) == nullptr;
  if (name == nullptr || !transaction.reported.add({}, relation, 0, 0)) {
    failure->out_of_memory();
    return false;
  }
  if (is_first) {
    log_write(row);
  }
  const LimitScope limits(connection->db);
  if (store_warning(connection, name, failure) &&
      !transaction.warned.add({}, name, 0, transaction.level)) {
    failure->out_of_memory();
  }
  return !failure->failed();
}

}  // namespace

bool writes_main(const Connection& connection) noexcept {
  return sqlite3_txn_state(connection.db, "main") == SQLITE_TXN_WRITE;
}

bool check_shared_table(Connection* connection, std::string_view table, std::string_view file,
                        TableRule* rule, Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  if (!transaction.statement_compared) {
    if (!enlist(connection, failure)) {
      return false;
    }
    transaction.tables_compared = false;
  }
  ProtectedTables& tables = connection->protected_tables;
  Authority authority = Authority::epoch;
  transaction.statement_compared =
      tables.check_table(connection, table, file, &authority, failure) &&
      tables.find_rule(connection, table, rule, failure);
  rule->compares_columns &= !rule->late.swaps_rows;
  // A row that REPLACE deletes after Fence's lookup then needs its key when it comes into conflict.
  if (rule->late.any() && rule->late.may_replace(connection->db)) {
    rule->compares_columns &= !rule->late.by_update;
    rule->inserts = rule->late.by_insert ? Inserts::owner : rule->inserts;
  }
  return transaction.statement_compared;
}

bool admit_unasserted(Connection* connection, CheckedRow* row, TableRule* rule,
                      Failure* failure) noexcept {
  UnassertedWrite write;
  write.overridden = connection->transaction.overrides.find({}, rule->relation) != nullptr;
  write.is_insert = row->is_insert;
  write.has_valid_key = row->has_valid_key;
  if (judge_unasserted(write, rule->inserts, rule->mode) == Outcome::refused ||
      !writes_main(*connection) ||
      !check_shared_table(connection, row->table, row->file, rule, failure)) {
    return false;
  }
  const Outcome outcome = judge_unasserted(write, rule->inserts, rule->mode);
  return outcome == Outcome::allowed ||
         (outcome != Outcome::refused && report_write(connection, row, rule->relation, failure));
}

}  // namespace fence

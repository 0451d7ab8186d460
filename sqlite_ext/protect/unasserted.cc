#include "sqlite_ext/protect/unasserted.h"

#include "core/base/layer.h"
#include "sqlite_ext/state/sql_words.h"

namespace fence {

namespace {

const Reason changed_by_drop = {
    Code::not_asserted,
    "cannot drop a table whose foreign key actions would change rows of protected table \"%f\"",
    "to rebuild the table, run PRAGMA foreign_keys = OFF before BEGIN; to remove those rows, "
    "DELETE them first"};

// Is it a DROP TABLE? Then `words` is left at the table's name.
bool finds_dropped_table(SqlWords* words) noexcept {
  while (words->next() && words->is(";")) {
  }
  if (!words->is("DROP") || !words->next() || !words->is("TABLE")) {
    return false;
  }
  if (words->precedes("IF")) {
    words->next();
    words->next();
  }
  return words->next_table();
}

// With foreign keys on, DROP TABLE deletes the table's rows first. A migration that rebuilds a
// parent does not mean to empty its children, whatever else it may do to them.
bool check_no_drop(Connection* connection, CheckedRow* row, Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  if ((transaction.no_drop.known && transaction.no_drop.value == transaction.statement_number) ||
      !layer(Layer::drop_cascade)) {
    return true;
  }
  Arena arena;
  bool drops = false;
  const bool drops_another = any_running(connection->db, [&](sqlite3_stmt*, const char* sql) {
    SqlWords words(sql == nullptr ? "" : sql);
    if (!finds_dropped_table(&words)) {
      return false;
    }
    drops = true;
    return !same_name(words.name(&arena), row->table);
  });
  if (arena.failed()) {
    failure->out_of_memory();
  } else if (drops_another) {
    TextSink(row->shown, sizeof row->shown).put(shortened_name(row->table));
    Refusal refusal;
    refusal.reason = &changed_by_drop;
    refusal.fault = row->shown;
    refusal.ns = row->ns;
    refusal.key = row->has_valid_key ? row->key : std::string_view();
    failure->refuse(refusal);
  } else if (!drops && transaction.enlisted()) {  // else Fence would not hear of the next statement
    transaction.no_drop = transaction.statement_number;
  }
  return !failure->failed();
}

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
  if ((!row->is_insert && !check_no_drop(connection, row, failure)) ||
      judge_unasserted(write, rule->inserts, rule->mode) == Outcome::refused ||
      !writes_main(*connection) ||
      !check_shared_table(connection, row->table, row->file, rule, failure)) {
    return false;
  }
  const Outcome outcome = judge_unasserted(write, rule->inserts, rule->mode);
  return outcome == Outcome::allowed ||
         (outcome != Outcome::refused && report_write(connection, row, rule->relation, failure));
}

}  // namespace fence

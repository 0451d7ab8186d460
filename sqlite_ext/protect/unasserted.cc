#include "sqlite_ext/protect/unasserted.h"

#include "core/base/layer.h"
#include "sqlite_ext/protect/refuse.h"
#include "sqlite_ext/state/sql_words.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/transaction.h"

namespace fence {

namespace {

const Reason changed_by_drop = {
    Code::not_asserted,
    "cannot drop a table whose foreign key actions would change rows of protected table \"%f\"",
    "to rebuild the table, run PRAGMA foreign_keys = OFF before BEGIN; to remove those rows, "
    "DELETE them first"};

// Is it a DROP TABLE? Then `words` is left at the table's name.
bool finds_dropped_table(SqlWords& words) {
  while (words.next() && words.is(";")) {
  }
  if (!words.is("DROP") || !words.next() || !words.is("TABLE")) {
    return false;
  }
  if (words.precedes("IF")) {
    words.next();
    words.next();
  }
  return words.next_table();
}

// With foreign keys on, DROP TABLE deletes the table's rows first. A migration that rebuilds a
// parent does not mean to empty its children, whatever else it may do to them.
void check_no_drop(Call& call, CheckedRow& row) {
  Transaction& transaction = call.transaction();
  if ((transaction.no_drop.known && transaction.no_drop.value == transaction.statement_number) ||
      !layer(Layer::drop_cascade)) {
    return;
  }
  Arena arena;
  bool drops = false;
  const bool drops_another = any_running(call.db(), [&](sqlite3_stmt*, const char* sql) {
    SqlWords words(sql == nullptr ? "" : sql);
    if (!finds_dropped_table(words)) {
      return false;
    }
    drops = true;
    return !same_name(words.name(&arena), row.table);
  });
  call.require_memory(!arena.failed());
  if (drops_another) {
    call.refuse(row.refusal(changed_by_drop));
  } else if (!drops && transaction.enlisted()) {  // Only then does Fence hear of the next one.
    transaction.no_drop = transaction.statement_number;
  }
}

void log_write(CheckedRow& row) {
  Failure report;
  report.refuse(row.refusal(row.has_valid_key ? reasons::warned_write : reasons::warned_bad_key));
  sqlite3_log(SQLITE_WARNING, "%s", report.message());
}

// warned_at is written in the statement that writes the row, so whatever undoes one undoes both.
void report_write(Call& call, CheckedRow& row, std::string_view relation) {
  Transaction& transaction = call.transaction();
  if (transaction.warned.find({}, relation) != nullptr) {
    return;
  }
  // The statements and the ticket of an outer call are in use.
  call.require(!call.connection()->in_call, reasons::nested_call);
  // A rollback of the statement below would free the remembered name.
  const std::string_view name = call.copy(relation);
  const bool is_first = transaction.reported.find({}, relation) == nullptr;
  call.require_memory(call.ok() && transaction.reported.add({}, relation, 0, 0));
  if (call.ok() && is_first) {
    log_write(row);
  }
  const LimitScope limits(call.db());
  store_warning(call, name);
  remember(call, transaction.warned, {{}, name}, 0);
}

}  // namespace

Refusal CheckedRow::refusal(const Reason& reason) {
  TextSink(shown, sizeof shown).put(shortened_name(table));
  Refusal made = refusal_of(reason, shown);
  made.ns = ns;
  made.key = has_valid_key ? key : std::string_view();
  return made;
}

TableRule check_shared_table(Call& call, std::string_view table, std::string_view file) {
  Transaction& transaction = call.transaction();
  const bool is_first_of_statement = !transaction.statement_compared;
  if (is_first_of_statement) {
    enlist(call);
  }
  if (!call.ok()) {
    return {};
  }
  transaction.tables_compared &= !is_first_of_statement;
  ProtectedTables& tables = call.connection()->protected_tables;
  tables.check_table(call, table, file);
  TableRule rule = tables.find_rule(call, table);
  transaction.statement_compared = call.ok();
  rule.compares_columns &= !rule.late.swaps_rows;
  // A row that REPLACE deletes after Fence's lookup then needs its key when it comes into conflict.
  if (rule.late.any() && rule.late.may_replace(call.db())) {
    rule.compares_columns &= !rule.late.by_update;
    rule.inserts = rule.late.by_insert ? Inserts::owner : rule.inserts;
  }
  return rule;
}

bool admit_unasserted(Call& call, CheckedRow& row, TableRule& rule) {
  UnassertedWrite write;
  write.overridden = call.transaction().overrides.find({}, rule.relation) != nullptr;
  write.is_insert = row.is_insert;
  write.has_valid_key = row.has_valid_key;
  if (!row.is_insert && call.ok()) {
    check_no_drop(call, row);
  }
  if (!call.ok() || judge_unasserted(write, rule.inserts, rule.mode) == Outcome::refused ||
      !writes_main(call.db())) {
    return false;
  }
  rule = check_shared_table(call, row.table, row.file);
  const Outcome outcome = judge_unasserted(write, rule.inserts, rule.mode);
  if (!call.ok() || outcome == Outcome::refused) {
    return false;
  }
  if (outcome != Outcome::allowed) {
    report_write(call, row, rule.relation);
  }
  return call.ok();
}

}  // namespace fence

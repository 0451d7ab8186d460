// fence_repair(): what differs from what fence_install makes is made anew: triggers,
// indexes, views, the marker. A table holds what cannot be made up. It also restores what
// fence_protect made, because a migration that rebuilds a table drops that.
#include "core/base/text_sink.h"
#include "sqlite_ext/admin/install.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/own_rows.h"
#include "sqlite_ext/protect/protect_calls.h"
#include "sqlite_ext/state/schema_check.h"
#include "sqlite_ext/txn/side_connection.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

const Reason not_repaired = {Code::configuration,
                             "cannot repair because another object uses one of Fence's names, or "
                             "an internal table has been altered",
                             "run SELECT * FROM fence_doctor and apply its repairs first"};

bool is_marker(const OwnObject& object) noexcept { return object.name() == "fence"; }

// A table of the application has the marker's name.
bool is_impostor(const Difference& difference) noexcept {
  return difference.how == Differs::changed && difference.name == "fence" &&
         !is_virtual_table(difference);
}

bool is_repairable(const OwnObject& object) noexcept {
  return !object.same && !object.sql().empty() && object.type() != "table";
}

// Its text is made without memory, which may have run out where that would leave the
// transaction open (OpenReader).
using Text = char[8192];

bool run_made(Connection* connection, const char* sql, Failure* failure) noexcept {
  const bool done = run_script(connection, sql, failure);
  if (!done && (failure->rc() & 0xff) == SQLITE_ERROR) {
    *failure = Failure();
    failure->refuse(not_repaired);
  }
  return done;
}

bool drop(Connection* connection, const OwnObject& object, Failure* failure) noexcept {
  Text sql;
  TextSink sink(sql, sizeof sql);
  sink.put("DROP ");
  sink.put(object.type());
  sink.put(" IF EXISTS main.");
  sink.put(object.name());
  return !object.met || run_made(connection, sql, failure);
}

// "CREATE TRIGGER fence_…", as it is in a file, with the schema before the name.
bool make(Connection* connection, const OwnObject& object, Failure* failure) noexcept {
  const size_t verb = sizeof "CREATE " - 1 + object.type().size() + 1;
  std::string_view rest = object.sql();
  rest.remove_prefix(verb);
  Text sql;
  TextSink sink(sql, sizeof sql);
  sink.put(beginning_of(object.sql(), verb));
  sink.put("main.");
  sink.put(rest);
  return run_made(connection, sql, failure);
}

bool compare(Connection* connection, SchemaCheck* schema, Failure* failure) noexcept {
  Difference difference;
  VerifyStep step = schema->start(connection, failure) ? VerifyStep::found : VerifyStep::failed;
  while (step == VerifyStep::found) {
    step = schema->next(&difference, failure);
    if (step == VerifyStep::found && is_impostor(difference)) {
      failure->refuse(not_repaired);
      return false;
    }
  }
  return step == VerifyStep::done;
}

template <typename Act>
bool for_each_repairable(const SchemaCheck& schema, Act act) noexcept {
  for (int i = 0; i < schema.count(); ++i) {
    if (is_repairable(schema.object(i)) && !act(schema.object(i))) {
      return false;
    }
  }
  return true;
}

// Everything is dropped before anything is made: a name may have gone to another object.
// Indexes first, since SQLite drops none while somebody reads.
bool make_anew(Connection* connection, const SchemaCheck& schema, Failure* failure) noexcept {
  const auto drop_index = [&](const OwnObject& one) {
    return one.type() != "index" || drop(connection, one, failure);
  };
  const auto drop_other = [&](const OwnObject& one) {
    return one.type() == "index" || drop(connection, one, failure);
  };
  const auto make_one = [&](const OwnObject& one) { return make(connection, one, failure); };
  if (!for_each_repairable(schema, drop_index)) {
    return false;
  }
  const OpenReader way_out(connection->db);
  return for_each_repairable(schema, drop_other) && for_each_repairable(schema, make_one) &&
         // A trigger that was made stands behind the marker, where it must not.
         make_marker(connection, failure) && prepare_end(connection, failure);
}

// A power cut must not reopen a table that was repaired. Unlike run_durably, this writes nothing if
// nothing needs repair, and also works under an authorizer that forbids the flush's pragma.
template <typename Write>
bool run_flushed(Connection* connection, Write write, Failure* failure) noexcept {
  Failure unflushed;
  const DurableCommit durable(connection, &unflushed);
  if (unflushed.rc() == SQLITE_NOMEM) {
    failure->out_of_memory();
    return false;
  }
  const auto judge = [](Failure*) { return true; };
  return run_write(connection, judge, write, failure);
}

// Has a protected table with rows lost both its INSERT and its DELETE trigger?
bool finds_rebuilt_table(Connection* connection) noexcept {
  constexpr const char* without_triggers =
      "SELECT relation FROM main.fence_protected_v1 WHERE relation COLLATE NOCASE NOT IN"
      " (SELECT substr(name, 9, length(name) - 15) FROM main.sqlite_schema WHERE type = 'trigger'"
      " AND (name GLOB 'fence_p_*_insert' OR name GLOB 'fence_p_*_delete'))%.*s";
  OwnRows tables(connection);
  Failure unread;
  bool found = false;
  // SQLite would log a missing table as an error.
  if (sqlite3_table_column_metadata(connection->db, "main", "fence_protected_v1", nullptr, nullptr,
                                    nullptr, nullptr, nullptr, nullptr) == SQLITE_OK &&
      tables.start(without_triggers, "", &unread)) {
    while (!found && tables.step(&unread)) {
      found = has_rows(connection, tables.text(0));
    }
  }
  return found;
}

}  // namespace

void repair_at_load(Connection* connection) noexcept {
  sqlite3* db = connection->db;
  if (!layer(Layer::load_repairs) || sqlite3_db_readonly(db, "main") != 0 ||
      sqlite3_get_autocommit(db) == 0 || sqlite3_txn_state(db, nullptr) != SQLITE_TXN_NONE) {
    return;
  }
  const NoBusyTimeout at_once(connection);
  if (!finds_rebuilt_table(connection)) {
    return;
  }
  // DEFENSIVE mode lets Fence write its tables only from inside a statement. After the read, SQLite
  // does not call the application's own busy handler for the write lock.
  constexpr const char* repair =
      "BEGIN; SELECT 1 FROM main.sqlite_schema LIMIT 1; SELECT fence_repair(); COMMIT";
  Failure failure;
  connection->repairs_at_load = true;
  if (!run_script(connection, repair, &failure)) {
    roll_back(connection);
    sqlite3_log(SQLITE_WARNING, "Fence could not protect a rebuilt table again: %s",
                failure.message());
  }
  connection->repairs_at_load = false;
}

bool repair_locked(Connection* connection, int* count, WriteProgress* progress,
                   Failure* failure) noexcept {
  Installed installed = Installed::no;
  if (!find_installed(connection, &installed, failure)) {
    return false;
  }
  if (installed != Installed::yes) {
    failure->refuse(installed == Installed::no ? reasons::not_installed
                                               : reasons::partly_installed);
    return false;
  }
  SchemaCheck schema;
  bool stands = false;
  int64_t format = 0;
  if (!read_format(connection, &format, failure)) {
    return false;
  }
  // An older file is mended in its own format, because a changed trigger can block its upgrade.
  if (!is_known_format(format)) {
    failure->refuse(reasons::unknown_format, format);
    return false;
  }
  if (!compare(connection, &schema, failure) || !marker_stands(connection, &stands, failure)) {
    return false;
  }
  for (int i = 0; i < schema.count(); ++i) {
    const OwnObject& object = schema.object(i);
    stands = stands && (!is_marker(object) || object.same);
    *count += is_repairable(object) ? 1 : 0;
  }
  *count += stands ? 0 : 1;
  progress->partial = *count > 0;
  return *count == 0 || make_anew(connection, schema, failure);
}

void fence_repair(sqlite3_context* context, int, sqlite3_value**) {
  Connection* connection = connection_of(context);
  Failure failure;
  int count = 0;
  int tables = 0;
  const bool has_reader = may_have_reader(connection->db);
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress* progress, Failure* failed) {
    return (connection->repairs_at_load || repair_locked(connection, &count, progress, failed)) &&
           repair_protections(connection, has_reader, &tables, progress, failed);
  };
  const bool done = scope.entered() && check_may_change_schema(connection, &failure) &&
                    run_flushed(connection, write, &failure);
  connection->protected_tables.forget();
  if (!done) {
    failure.raise(context);
    return;
  }
  connection->transaction.durable |= tables > 0 && connection->transaction.enlisted();
  count += tables;
  if (count > 0) {
    sqlite3_log(SQLITE_NOTICE, "fence_repair: recreated %d objects", count);
  }
  return_defensive(connection);
  sqlite3_result_int(context, count);
}

}  // namespace fence

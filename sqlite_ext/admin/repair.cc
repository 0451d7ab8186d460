// fence_repair creates again the triggers, indexes, views and marker that differ from what
// fence_install makes. It leaves tables alone, because what they hold cannot be made up. It also
// restores what fence_protect made, because a migration that rebuilds a table drops that.
#include <algorithm>

#include "core/base/layer.h"
#include "sqlite_ext/admin/install.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/protect/protect_calls.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/state/schema_check.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/side_connection.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

const Reason not_repaired = {Code::configuration,
                             "cannot repair because another object uses one of Fence's names, or "
                             "an internal table has been altered",
                             "run SELECT * FROM fence_doctor and apply its repairs first"};

// Whether a table of the application has the marker's name.
bool is_impostor(const Difference& difference) {
  return difference.how == Differs::changed && difference.name == "fence" &&
         !is_virtual_table(difference);
}

bool is_changed_marker(const OwnObject& object) { return object.name() == "fence" && !object.same; }

bool is_repairable(const OwnObject& object) {
  return !object.same && !object.sql().empty() && object.type() != "table";
}

// The statement is joined on the stack. Memory may have run out where failing for that would leave
// the transaction open (see OpenReader).
void run_repair(Call& call, std::initializer_list<std::string_view> parts) {
  char sql[8192];
  TextSink sink(sql, sizeof sql);
  for (const std::string_view part : parts) {
    sink.put(part);
  }
  Attempt attempt(call);
  run_script(attempt, sql);
  call.require((attempt.failure().rc() & 0xff) != SQLITE_ERROR, not_repaired);
  call.adopt(attempt);
}

void drop(Call& call, const OwnObject& object) {
  if (object.met) {
    run_repair(call, {"DROP ", object.type(), " IF EXISTS main.", object.name()});
  }
}

// A file stores "CREATE TRIGGER fence_…", so the schema is put before the name.
void create(Call& call, const OwnObject& object) {
  std::string_view rest = object.sql();
  const std::string_view verb = beginning_of(rest, sizeof "CREATE " + object.type().size());
  rest.remove_prefix(verb.size());
  run_repair(call, {verb, "main.", rest});
}

// Everything is dropped before anything is created, because a name may have gone to another object.
// Indexes go first, because SQLite drops none while a statement reads.
void create_again(Call& call, std::span<const OwnObject> objects) {
  for (const OwnObject& object : objects) {
    if (is_repairable(object) && object.type() == "index") {
      drop(call, object);
    }
  }
  const OpenReader way_out(call);
  for (const OwnObject& object : objects) {
    if (is_repairable(object) && object.type() != "index") {
      drop(call, object);
    }
  }
  for (const OwnObject& object : objects) {
    if (is_repairable(object)) {
      create(call, object);
    }
  }
  make_marker(call);  // A new trigger stands behind the marker, where it must not.
  prepare_end(call);
}

// A power cut must not reopen a table that was repaired. Unlike run_durably, this writes nothing if
// nothing needs repair, and also works under an authorizer that forbids the flush's pragma.
void run_flushed(Call& call, Write write) {
  Attempt flush(call);
  const DurableCommit durable(flush);
  call.require_memory(flush.failure().rc() != SQLITE_NOMEM);
  run_write(call, write);
}

void repair(SqlCall& call, bool has_reader) {
  Connection* connection = call.connection();
  int objects = 0;
  int tables = 0;
  check_may_change_schema(call);
  run_flushed(call, [&] {
    objects = connection->repairs_at_load ? 0 : repair_schema(call);
    tables = repair_protections(call, has_reader);
  });
  connection->protected_tables.forget();
  if (!call.ok()) {
    return;
  }
  call.transaction().durable |= tables > 0 && call.transaction().enlisted();
  if (objects + tables > 0) {
    sqlite3_log(SQLITE_NOTICE, "fence_repair: recreated %d objects", objects + tables);
  }
  return_defensive(connection);
  call.result(objects + tables);
}

// Whether a protected table with rows has lost both its INSERT and its DELETE trigger.
bool finds_rebuilt_table(Call& call) {
  constexpr const char* without_triggers =
      "SELECT relation FROM main.fence_protected_v1 WHERE relation COLLATE NOCASE NOT IN"
      " (SELECT substr(name, 9, length(name) - 15) FROM main.sqlite_schema WHERE type = 'trigger'"
      " AND (name GLOB 'fence_p_*_insert' OR name GLOB 'fence_p_*_delete'))%.*s";
  // SQLite would log a query of a missing table as an error.
  if (sqlite3_table_column_metadata(call.db(), "main", "fence_protected_v1", nullptr, nullptr,
                                    nullptr, nullptr, nullptr, nullptr) != SQLITE_OK) {
    return false;
  }
  for (OneOffQuery tables(call, without_triggers, ""); tables.next();) {
    if (has_rows(call, tables.text(0))) {
      return true;
    }
  }
  return false;
}

}  // namespace

int repair_schema(Call& call) {
  const Installed installed = find_installed(call);
  call.require(installed != Installed::no, reasons::not_installed);
  call.require(installed != Installed::partly, reasons::partly_installed);
  // An older file is mended in its own format, because a changed trigger can block its upgrade.
  const int64_t format = read_format(call);
  call.require(is_known_format(format), reasons::unknown_format, format);

  SchemaCheck schema;
  schema.start(call);
  while (const std::optional<Difference> found = schema.next(call)) {
    call.require(!is_impostor(*found), not_repaired);
  }
  const std::span<const OwnObject> objects = schema.objects();
  const bool marker_sound = marker_stands(call) && std::ranges::none_of(objects, is_changed_marker);
  const auto count = std::ranges::count_if(objects, is_repairable) + (marker_sound ? 0 : 1);
  if (count == 0 || !call.ok()) {
    return 0;
  }
  call.note_write();
  create_again(call, objects);
  return static_cast<int>(count);
}

// It is no FENCE_FUNCTION, because it looks for readers before the CallScope runs statements.
void fence_repair(sqlite3_context* context, int count, sqlite3_value** values) {
  SqlCall call(context, count, values);
  const bool has_reader = may_have_reader(call.db());
  const CallScope scope(call);
  repair(call, has_reader);
  if (!call.ok()) {
    call.failure().raise(context);
  }
}

void repair_at_load(Connection* connection) {
  sqlite3* db = connection->db;
  if (!layer(Layer::load_repairs) || sqlite3_db_readonly(db, "main") != 0 ||
      sqlite3_get_autocommit(db) == 0 || sqlite3_txn_state(db, nullptr) != SQLITE_TXN_NONE) {
    return;
  }
  Call call(connection);
  const NoBusyTimeout at_once(call);
  if (!finds_rebuilt_table(call)) {
    return;
  }
  // DEFENSIVE mode lets Fence write its tables only from inside a statement. After the read, SQLite
  // does not call the application's own busy handler for the write lock.
  connection->repairs_at_load = true;
  run_script(call,
             "BEGIN; SELECT 1 FROM main.sqlite_schema LIMIT 1; SELECT fence_repair(); COMMIT");
  if (!call.ok()) {
    roll_back(connection);
    sqlite3_log(SQLITE_WARNING, "Fence could not protect a rebuilt table again: %s",
                call.failure().message());
  }
  connection->repairs_at_load = false;
}

}  // namespace fence

#include "sqlite_ext/protect/protection_parts.h"

#include "sqlite_ext/engine/own_rows.h"

namespace fence {

namespace {

const Reason beside_reader = {
    Code::configuration,
    "cannot remove or replace a protection while a statement that uses a table is running",
    "call it in a SELECT without FROM, after other SELECTs have finished"};

constexpr const char* parts_on =
    "SELECT name, type FROM main.sqlite_schema WHERE tbl_name = %.*Q COLLATE NOCASE"
    " AND type IN ('trigger', 'index') AND name GLOB 'fence_p_*'";
constexpr const char* parts_on_and_of =
    "SELECT name, type FROM main.sqlite_schema, (SELECT %.*Q AS protected)"
    " WHERE type IN ('trigger', 'index') AND name GLOB 'fence_p_*' AND"
    " (tbl_name COLLATE NOCASE = protected OR"
    " rtrim(name, 'abcdefghijklmnopqrstuvwxyz') COLLATE NOCASE = 'fence_p_' || protected || '_')";

const char* query_for(Parts parts) noexcept {
  return parts == Parts::on ? parts_on : parts_on_and_of;
}

bool refuse_beside_reader(Failure* failure) noexcept {
  failure->refuse(beside_reader);
  return false;
}

}  // namespace

bool check_no_index(Connection* connection, Parts parts, std::string_view table,
                    Failure* failure) noexcept {
  OwnRows rows(connection);
  if (!rows.start(query_for(parts), table, failure)) {
    return false;
  }
  while (rows.step(failure)) {
    if (rows.text(1) == "index") {
      return refuse_beside_reader(failure);
    }
  }
  return !failure->failed();
}

bool drop_parts(Connection* connection, Parts parts, const char* table, Failure* failure) noexcept {
  for (;;) {
    char* found = nullptr;
    bool is_index = false;
    {
      OwnRows rows(connection);
      if (!rows.start(query_for(parts), table, failure)) {
        return false;
      }
      if (!rows.step(failure)) {
        return !failure->failed();
      }
      is_index = rows.text(1) == "index";
      found = sqlite3_mprintf("%.*s", static_cast<int>(rows.text(0).size()), rows.text(0).data());
    }
    const bool dropped =
        found != nullptr &&
        run_own(connection, is_index ? "DROP INDEX main.\"%.*w\"" : "DROP TRIGGER main.\"%.*w\"",
                found, failure);
    if (found == nullptr) {
      failure->out_of_memory();
    }
    sqlite3_free(found);
    if (!dropped) {
      return failure->rc() == SQLITE_LOCKED && refuse_beside_reader(failure);
    }
  }
}

// Backwards: of several triggers SQLite fires the youngest first, and a row that moves should be
// refused by the key that it has, as on PostgreSQL. Nothing but the words depends on it.
bool make_parts(Connection* connection, const ProtectionSql& sql, Failure* failure) noexcept {
  for (int i = protection_parts - 1; i >= 0; --i) {
    const char* statement = sql.made(static_cast<ProtectionPart>(i));
    if (statement != nullptr && !run_own(connection, "%.*s", statement, failure)) {
      return false;
    }
  }
  return true;
}

}  // namespace fence

#include "sqlite_ext/protect/registry_view.h"

#include "sqlite_ext/engine/own_rows.h"
#include "sqlite_ext/protect/protect_calls.h"

namespace fence {

namespace {

// *found: the view has a row of that number. No statement stays open, since it would keep
// protect_copied from dropping an index.
bool read_listed(Connection* connection, int number, Arena* arena, StoredProtection* wanted,
                 bool* found, Failure* failure) noexcept {
  char offset[sizeof "2147483647"];
  sqlite3_snprintf(sizeof offset, offset, "%d", number);
  OwnRows rows(connection);
  *found =
      rows.start("SELECT * FROM main.fence_protect_calls LIMIT 1 OFFSET %.*s", offset, failure) &&
      rows.step(failure);
  if (!*found) {
    return !failure->failed();
  }
  const auto kept = [&](int column) {
    const char* copy = arena->copy(rows.text(column));
    return copy == nullptr ? std::string_view() : std::string_view(copy);
  };
  wanted->relation = kept(0);
  wanted->ns = kept(1);
  wanted->key_columns = kept(2);
  if (!rows.is_null(3)) {
    wanted->key = kept(3);
  }
  // In a copy of a file of format 5, the view ends before these, which then read as NULL.
  if (!rows.is_null(5)) {
    wanted->settings.columns = kept(5);
  }
  parse_inserts(rows.text(6), &wanted->settings.inserts);
  if (arena->failed()) {
    failure->out_of_memory();
    return false;
  }
  if (!parse_authority(rows.text(4), &wanted->authority)) {
    failure->refuse(reasons::bad_authority);
  }
  return !failure->failed();
}

}  // namespace

bool write_protect_calls(Connection* connection, Failure* failure) noexcept {
  OwnRows rows(connection);
  if (!rows.start("SELECT group_concat(printf("
                  "'(%%Q, %%Q, %%Q, %%Q, %%Q, %%Q, %%Q)', relation, namespace, key_columns, key,"
                  " authority, columns, ifnull(inserts, 'owner')), ', ') FROM (SELECT * FROM"
                  " main.fence_protected_v1 LEFT JOIN main.fence_protected_setting_v1"
                  " USING (relation) ORDER BY relation)",
                  {}, failure) ||
      !rows.step(failure)) {
    return false;
  }
  return run_own(connection, "DROP VIEW IF EXISTS main.fence_protect_calls", {}, failure) &&
         (rows.is_null(0) ||
          run_own(connection,
                  "CREATE VIEW main.fence_protect_calls(relation, namespace, key_columns, key,"
                  " \"by\", columns, inserts) AS VALUES %.*s",
                  rows.text(0), failure));
}

bool replay_protect_calls(Connection* connection, WriteProgress* progress,
                          Failure* failure) noexcept {
  bool found = false;
  {
    OwnRows view(connection);
    found = view.start("SELECT 1 FROM main.sqlite_schema WHERE name = %.*Q", "fence_protect_calls",
                       failure) &&
            view.step(failure);
  }
  for (int number = 0; found; ++number) {
    Arena arena;
    StoredProtection wanted;
    if (!read_listed(connection, number, &arena, &wanted, &found, failure)) {
      return false;
    }
    if (found && !protect_copied(connection, wanted, &arena, progress, failure)) {
      return false;
    }
  }
  connection->protected_tables.forget();
  return !failure->failed();
}

}  // namespace fence

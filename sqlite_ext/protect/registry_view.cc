#include "sqlite_ext/protect/registry_view.h"

#include "sqlite_ext/protect/protect_calls.h"
#include "sqlite_ext/protect/protected_tables.h"

namespace fence {

namespace {

// Returns the view's row of that number. No statement stays open, since it would keep
// protect_copied from dropping an index.
std::optional<StoredProtection> read_listed(Call& call, int number) {
  char offset[sizeof "2147483647"];
  sqlite3_snprintf(sizeof offset, offset, "%d", number);
  OneOffQuery row(call, "SELECT * FROM main.fence_protect_calls LIMIT 1 OFFSET %.*s", offset);
  if (!row.next()) {
    return std::nullopt;
  }
  const auto kept = [&](int column) { return std::string_view(call.copy(row.text(column))); };
  StoredProtection listed;
  listed.relation = kept(0);
  listed.ns = kept(1);
  listed.key_columns = kept(2);
  if (!row.is_null(3)) {
    listed.key = kept(3);
  }
  // In a copy of a file of format 5, the view ends before these two, which then read as NULL.
  if (!row.is_null(5)) {
    listed.settings.columns = kept(5);
  }
  parse_inserts(row.text(6), &listed.settings.inserts);
  call.require(parse_authority(row.text(4), &listed.authority), reasons::bad_authority);
  return listed;
}

}  // namespace

void write_protect_calls(Call& call) {
  OneOffQuery values(call,
                     "SELECT group_concat(printf("
                     "'(%%Q, %%Q, %%Q, %%Q, %%Q, %%Q, %%Q)', relation, namespace, key_columns, key,"
                     " authority, columns, ifnull(inserts, 'owner')), ', ') FROM (SELECT * FROM"
                     " main.fence_protected_v1 LEFT JOIN main.fence_protected_setting_v1"
                     " USING (relation) ORDER BY relation)",
                     {});
  if (!values.next()) {
    return call.pass_on(SQLITE_OK);  // Only an authorizer can keep it from having a row.
  }
  OneOffQuery(call, "DROP VIEW IF EXISTS main.fence_protect_calls", {}).run();
  if (call.ok() && !values.is_null(0)) {
    OneOffQuery(call,
                "CREATE VIEW main.fence_protect_calls(relation, namespace, key_columns, key,"
                " \"by\", columns, inserts) AS VALUES %.*s",
                values.text(0))
        .run();
  }
}

void replay_protect_calls(Call& call) {
  constexpr const char* find = "SELECT 1 FROM main.sqlite_schema WHERE name = %.*Q";
  if (OneOffQuery(call, find, "fence_protect_calls").next()) {
    for (int number = 0; const auto listed = read_listed(call, number); ++number) {
      protect_copied(call, *listed);
    }
  }
  call.connection()->protected_tables.forget();
}

}  // namespace fence

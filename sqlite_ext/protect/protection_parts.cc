#include "sqlite_ext/protect/protection_parts.h"

#include "sqlite_ext/engine/query.h"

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

const char* query_for(Parts parts) { return parts == Parts::on ? parts_on : parts_on_and_of; }

struct Part {
  std::string_view name;
  bool is_index;

  bool operator==(const Part&) const = default;
};

// The query has ended when it returns, as it would be in the way of a DROP.
std::optional<Part> find_part(Call& call, Parts parts, std::string_view table) {
  OneOffQuery row(call, query_for(parts), table);
  if (!row.next()) {
    return std::nullopt;
  }
  return Part{call.copy(row.text(0)), row.text(1) == "index"};
}

void drop_part(Call& call, const Part& part) {
  const char* format = part.is_index ? "DROP INDEX main.\"%.*w\"" : "DROP TRIGGER main.\"%.*w\"";
  Attempt drop(call);
  OneOffQuery(drop, format, part.name).run();
  call.require(drop.failure().rc() != SQLITE_LOCKED, beside_reader);
  call.adopt(drop);
}

}  // namespace

void check_no_index(Call& call, Parts parts, std::string_view table) {
  for (OneOffQuery rows(call, query_for(parts), table); rows.next();) {
    call.require(rows.text(1) != "index", beside_reader);
  }
}

void drop_parts(Call& call, Parts parts, std::string_view table) {
  Part dropped = {};
  while (const std::optional<Part> part = find_part(call, parts, table)) {
    if (*part == dropped) {
      return call.pass_on(SQLITE_OK);  // An authorizer has had SQLite ignore the DROP.
    }
    drop_part(call, *part);
    dropped = *part;
  }
}

// It goes backwards, because SQLite fires the youngest trigger first. A row that moves should be
// refused by the key that it has, as on PostgreSQL. Only the error's words depend on that.
void make_parts(Call& call, const ProtectionSql& sql) {
  for (int i = protection_parts - 1; i >= 0; --i) {
    if (const char* statement = sql.made(static_cast<ProtectionPart>(i))) {
      OneOffQuery(call, "%.*s", statement).run();
    }
  }
}

}  // namespace fence

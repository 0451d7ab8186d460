#include "client/cli/views.h"

#include "client/src/edition.h"

namespace fence::cli {

namespace {

// A time of PostgreSQL in ISO 8601 and UTC. A SET would not last behind a pooler.
std::string in_utc(const std::string& column) {
  return "pg_catalog.to_char(" + column +
         R"( AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"') AS )" + column;
}

}  // namespace

Json capabilities(const Database& database) {
  const bool sqlite = database.engine() == Engine::sqlite;
  Json able;
  if (sqlite || !database.read(find_edition).value().is_null()) {
    able = Json::parse(
        database.read("SELECT " + database.qualified("fence_capabilities()")).value().text());
  }
  if (able.is_null() ||
      (sqlite &&
       database.read("SELECT 1 FROM sqlite_schema WHERE name = 'fence_control_v1'").rows.empty())) {
    throw ProgrammingError(std::string("Fence is not installed in this database; hint: ") +
                           (sqlite ? "run `fence install`" : how_to_install));
  }
  return able;
}

Section describe(const Database& database) {
  const Json able = capabilities(database);
  const Values row = {able["engine"].text(),
                      able["engine_version"].text(),
                      able["fence_version"].text(),
                      able["fencing"].is_true(),
                      able["reason"].is_null() ? Value() : able["reason"].text(),
                      able["edition"].text() == "sql" ? "sql" : "extension"};
  return {"database",
          {{"engine", "engine_version", "fence_version", "fencing", "reason", "edition"}, {row}},
          Section::Form::record};
}

Views::Views(const Arguments& arguments, int64_t limit)
    : operands_(arguments.operands()),
      limit_(arguments.number("limit", limit)),
      database_(arguments.open_to_read()),
      description_(describe(database_)) {}

Section Views::select(const char* name, const std::string& columns, const std::string& view,
                      const std::vector<std::string>& by, const std::string& rest) const {
  std::string sql = "SELECT " + columns + " FROM " + database_.qualified(view) + " WHERE true";
  Values values;
  for (size_t i = 0; i < by.size() && i < operands_.size(); ++i) {
    values.emplace_back(operands_[i]);
    sql += " AND " + by[i] + " = $" + std::to_string(i + 1);
  }
  sql += " " + rest + (limit_ == INT64_MAX ? "" : " LIMIT " + std::to_string(limit_ + 1));
  Section section{name, {}};
  section.result = section.spool.read(database_, sql, values);
  section.keep_rows(limit_);
  if (database_.engine() == Engine::sqlite && (view == "fence_refusals" || view == "fence_stat")) {
    section.if_empty = "not available (SQLite keeps them in the refused connection)";
  } else if (!values.empty()) {
    section.if_empty = "none (no match is visible to this role)";
  }
  return section;
}

Section Views::keys() const {
  return select("keys", "*", "oplog_status", {"namespace", "key"}, "ORDER BY 1, 2");
}

// Counts no entries, so that it can be asked every second.
Section Views::owners() const {
  return select("owners", "namespace, writer, count(*) AS keys, max(epoch) AS highest_epoch",
                "oplog_metadata", {}, "GROUP BY 1, 2 ORDER BY 3 DESC, 1, 2");
}

Section Views::leases() const {
  const char* find_view = database_.engine() == Engine::postgresql
                              ? "SELECT pg_catalog.to_regclass('fence.fence_leases')"
                              : "SELECT name FROM sqlite_schema WHERE name = 'fence_leases'";
  if (database_.read(find_view).value().is_null()) {
    return {"leases", {}};
  }
  return select("leases", "*", "fence_leases", {"namespace", "key"}, "ORDER BY waiters DESC, 1, 2");
}

Section Views::holders() const {
  if (database_.engine() == Engine::postgresql) {
    return select("holders",
                  "pid, role, application_name, namespace, key, state, " + in_utc("since") + ", " +
                      in_utc("idle_since") + ", space, shard",
                  "fence_holders", {"namespace", "key"}, "ORDER BY since, pid");
  }
  return select(
      "holders",
      "nullif(CAST(substr(object, length('process ')) AS INTEGER), 0) AS pid, problem AS state",
      "fence_doctor", {}, "AND problem LIKE 'has held the write lock%'");
}

Section Views::executors() const {
  return select("executors", "*", "executors", {"space"}, "ORDER BY space, address");
}

Section Views::shards() const {
  return select("shards", "*", "shard_assignments", {"space"}, "ORDER BY 1, 2");
}

Section Views::delegations() const {
  return select("locks", "*", "delegations", {"scope", "key"}, "ORDER BY 1, 2");
}

Section Views::waiters() const {
  return select("waiters", "*", "delegation_waiters", {"scope", "key"}, "ORDER BY waited_ms DESC");
}

Section Views::refusals() const {
  const std::string columns =
      database_.engine() == Engine::sqlite
          ? "*"
          : in_utc("at") +
                ", pid, role, application_name, code, namespace, key, "
                "asserted_epoch, asserted_writer, stored_epoch, stored_writer";
  return select("refusals", columns, "fence_refusals", {"namespace", "key"}, "ORDER BY at DESC");
}

Section Views::counts() const {
  return select("counts", "*", "fence_stat", {}, "AND count > 0 ORDER BY 1");
}

}  // namespace fence::cli

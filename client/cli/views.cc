#include "client/cli/views.h"

#include "client/src/access.h"
#include "client/src/edition.h"
#include "core/base/name.h"
#include "core/hash/ring_hash.h"
#include "fence/log.h"

namespace fence::cli {

namespace {

// Messages spell a key as NAMESPACE/KEY, and both parts can contain slashes.
std::string or_joined(const std::vector<std::string>& by, const std::string& name, Values* values) {
  std::string others;
  for (size_t slash = name.find('/'); slash <= longest_name; slash = name.find('/', slash + 1)) {
    values->insert(values->end(), {name.substr(0, slash), name.substr(slash + 1)});
    others += " OR " + by[0] + " = $" + std::to_string(values->size() - 1) + " AND " + by[1] +
              " = $" + std::to_string(values->size());
  }
  return others;
}

// The views leave out silently what the role may not read, but reading a log says so.
bool is_hidden(const Database& database, const std::string& ns) {
  try {
    if (database.engine() == Engine::postgresql && !ns.empty() && ns.size() <= longest_name) {
      read_log(database, ns, "-", 0, 0);
    }
  } catch (const ProgrammingError& error) {
    return error.detail().state == "42501";
  }
  return false;
}

}  // namespace

std::string in_utc(const std::string& column) {
  return "pg_catalog.to_char(" + column +
         R"( AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"') AS )" + column;
}

std::string in_ms(const Database& database, const std::string& time) {
  return database.engine() == Engine::sqlite
             ? "CAST(round((julianday(" + time + ") - 2440587.5) * 86400000) AS INTEGER)"
             : "CAST(1000 * pg_catalog.date_part('epoch', " + time + ") AS bigint)";
}

std::string now_in_ms(const Database& database) {
  return in_ms(database,
               database.engine() == Engine::sqlite ? "'now'" : "pg_catalog.statement_timestamp()");
}

int64_t read_now_ms(const Database& database) {
  return read_primary(database, "SELECT " + now_in_ms(database)).value().integer();
}

std::string ms_since(const Database& database) {
  return database.engine() == Engine::sqlite
             ? "max(0, CAST(round((julianday('now') - julianday(since)) * 86400000) AS INTEGER))"
             : "CAST(1000 * pg_catalog.date_part('epoch',"
               " greatest(pg_catalog.statement_timestamp(), since) - since) AS bigint)";
}

Result read_primary(const Database& database, const std::string& sql, const Values& values) {
  Pool& pool = *Access::pool(database);
  return pool.run(pool.on_primary({sql, values}), Effect::none);
}

bool is_known_empty(const std::function<Result()>& read) {
  try {
    return read().rows.empty();
  } catch (const ProgrammingError& error) {
    if (error.detail().state != "42501") {
      throw;
    }
    return false;
  }
}

Json capabilities(const Database& database) {
  const bool sqlite = database.engine() == Engine::sqlite;
  Json able;
  if (sqlite || !read_primary(database, find_edition).value().is_null()) {
    able =
        Json::parse(read_primary(database, "SELECT " + database.qualified("fence_capabilities()"))
                        .value()
                        .text());
  }
  if (able.is_null() ||
      (sqlite &&
       read_primary(database, "SELECT 1 FROM sqlite_schema WHERE name = 'fence_control_v1'")
           .rows.empty())) {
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
                      const std::vector<std::string>& by, const std::string& rest,
                      std::optional<int64_t> most) const {
  const int64_t limit = most.value_or(limit_);
  const std::string from = view[0] == '(' ? view + " AS parts" : database_.qualified(view);
  std::string sql = "SELECT " + columns + " FROM " + from + " WHERE true";
  Values values;
  for (size_t i = 0; i < by.size() && i < operands_.size(); ++i) {
    values.emplace_back(operands_[i]);
    sql += " AND (" + by[i] + " = $" + std::to_string(i + 1);
    sql += (operands_.size() < by.size() ? or_joined(by, operands_[i], &values) : "") + ")";
  }
  sql += " " + rest + (limit == INT64_MAX ? "" : " LIMIT " + std::to_string(limit + 1));
  Section section{name, {}};
  section.result = section.spool.read(database_, sql, values);
  section.keep_rows(limit);
  if (database_.engine() == Engine::sqlite && (view == "fence_refusals" || view == "fence_stat")) {
    section.if_empty = "not available (SQLite keeps them in the refused connection)";
  } else if (!values.empty() && section.result.rows.empty() && asks_for_hidden()) {
    section.if_empty = "none (no match is visible to this role)";
  }
  return section;
}

bool Views::asks_for_hidden() const {
  if (!hidden_) {
    const std::string& name = operands_[0];
    hidden_ = is_hidden(database_, name);
    for (size_t slash = name.find('/'); *hidden_ && operands_.size() == 1 && slash <= longest_name;
         slash = name.find('/', slash + 1)) {
      hidden_ = slash == 0 || is_hidden(database_, name.substr(0, slash));
    }
  }
  return *hidden_;
}

bool Views::names_one_key() const {
  if (operands_.size() != 1 || operands_[0].find('/') == std::string::npos) {
    return operands_.size() == 2;
  }
  const Section found = select("keys", "namespace", "oplog_status", {"namespace", "key"}, "", 1);
  return found.result.rows.size() == 1 && !found.has_more &&
         found.result.value().text() != operands_[0];
}

Section Views::noting_unknown_key(Section section) const {
  const auto first_key = [&] {
    return select("keys", "namespace", "oplog_status", {"namespace", "key"}, "", 1).result;
  };
  if (!operands_.empty() && section.result.rows.empty() && section.if_empty == "none" &&
      is_known_empty(first_key)) {
    const bool names_key = operands_.size() > 1 || operands_[0].find('/') != std::string::npos;
    section.if_empty += names_key ? " (no such key)" : " (no keys in this namespace)";
  }
  return section;
}

Section Views::keys() const {
  return select("keys", "*", "oplog_status", {"namespace", "key"}, "ORDER BY 1, 2");
}

Section Views::owned_keys(int64_t most) const {
  return select("keys", "*", "oplog_status", {"namespace", "key"},
                "AND writer IS NOT NULL AND NOT deleted ORDER BY 1, 2", most);
}

Section Views::ownerless_counts() const {
  return select("keys without an owner", "namespace, count(*) AS keys", "oplog_status",
                {"namespace", "key"}, "AND (writer IS NULL OR deleted) GROUP BY 1 ORDER BY 1");
}

// Not joined in SQL, for the reason given at leases().
Section Views::with_shards(Section section) const {
  if (is_sql_edition() || section.result.rows.empty()) {
    return section;
  }
  std::map<std::string, std::string> spaces;
  const std::string bound = "SELECT namespace, shard_space FROM " +
                            database_.qualified("fence_namespaces") +
                            " WHERE shard_space IS NOT NULL";
  for (const Values& row : read_primary(database_, bound).rows) {
    spaces[row[0].text()] = row[1].text();
  }
  std::map<std::string, Values> addresses;  // by space and shard
  const std::string owners = "SELECT address FROM " + database_.qualified("shard_assignments") +
                             " WHERE space = $1 ORDER BY shard";
  section.each_row([&](const Values& key) {
    const auto space = spaces.find(key[0].text());
    if (space != spaces.end() && addresses.try_emplace(space->second).second) {
      for (const Values& row : read_primary(database_, owners, {space->second}).rows) {
        addresses[space->second].push_back(row[0]);
      }
    }
  });
  if (!addresses.empty()) {
    section.result.columns.insert(section.result.columns.end(), {"shard", "address"});
    section.complete = [spaces, addresses](Values key) {
      const auto space = spaces.find(key[0].text());
      if (space == spaces.end() || addresses.at(space->second).empty()) {
        key.resize(key.size() + 2);
        return key;
      }
      const Values& of_space = addresses.at(space->second);
      const int shard = shard_of(key[1].text(), static_cast<int>(of_space.size()));
      key.insert(key.end(), {shard, of_space[shard]});
      return key;
    };
  }
  return section;
}

// Counts no entries, so that it can be asked every second.
Section Views::owners() const {
  return select("owners", "namespace, writer, count(*) AS keys, max(epoch) AS highest_epoch",
                "oplog_metadata", {}, "GROUP BY 1, 2 ORDER BY 3 DESC, 1, 2");
}

// Grouped and not joined: no planner can estimate the rows of these views, and a nested loop over
// both would be quadratic.
Section Views::leases() const {
  const std::string parts =
      "SELECT namespace, key, epoch, writer, remaining_ms, waiters,"
      " CAST(NULL AS bigint) AS held_ms, CAST(NULL AS text) AS label FROM " +
      database_.qualified("fence_leases") +
      " UNION ALL SELECT namespace, key, epoch, NULL, NULL, NULL, " + ms_since(database_) +
      ", label FROM " + database_.qualified("fence_candidates") + " WHERE position = 0";
  return select("leases",
                "namespace, key, epoch, max(writer) AS writer, max(remaining_ms) AS remaining_ms, "
                "max(waiters) AS waiters, max(held_ms) AS held_ms, max(label) AS label",
                "(" + parts + ")", {"namespace", "key"},
                "GROUP BY 1, 2, 3 HAVING count(remaining_ms) > 0 ORDER BY 6 DESC, 1, 2");
}

Section Views::campaigns(const std::string& order) const {
  return select("campaigns",
                "namespace, key, position, " + ms_since(database_) + " AS waiting_ms, label",
                "fence_candidates", {"namespace", "key"}, "AND position > 0 ORDER BY " + order);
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

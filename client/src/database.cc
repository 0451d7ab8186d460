#include "fence/database.h"

#include "client/src/access.h"
#include "client/src/edition.h"
#include "client/src/failure.h"
#include "client/src/grant.h"
#include "client/src/json.h"
#include "client/src/opening.h"
#include "client/src/pool.h"

namespace fence {
inline namespace client {

namespace {

// The format does not tell on PostgreSQL, where the SQL edition has had the same one since 0.3.0.
std::string lacks_calls() {
  return std::string("(") + find_edition +
         ") IS NOT NULL AND NOT EXISTS (SELECT FROM pg_catalog.pg_proc"
         " WHERE proname = 'fence_once' AND pronamespace = pg_catalog.to_regnamespace('fence'))";
}

// Further columns: whether there is fenced_append_new, whether Citus distributes Fence, and on
// PostgreSQL whether Fence is too old.
constexpr const char* sqlite_features =
    ", (SELECT count(*) FROM pragma_function_list WHERE name LIKE '%append_new'), 0";

std::string postgresql_features() {
  return ", (SELECT count(*) FROM pg_catalog.pg_proc WHERE proname LIKE '%append_new'"
         " AND pronamespace = pg_catalog.to_regnamespace('fence')"
         " AND pg_catalog.has_function_privilege(oid, 'EXECUTE')),"
         " (SELECT count(*) FROM pg_catalog.pg_class WHERE relname = 'distributed'"
         " AND relnamespace = pg_catalog.to_regnamespace('fence_internal')), " +
         lacks_calls();
}

Value ask(Pool* pool, const std::string& sql, const Terms& terms) {
  return pool->run_all({pool->on_primary({sql, {}})}, Effect::none, terms)[0].value();
}

// It calls no function of Fence, so it needs no privilege, and lets a damaged file be examined.
bool has_old_fence(Pool* pool, const Terms& terms) {
  const auto holds = [&](const std::string& sql) { return ask(pool, sql, terms).integer() != 0; };
  if (pool->engine == Engine::postgresql) {
    return holds("SELECT " + lacks_calls());
  }
  return holds(
             "SELECT count(*) FROM pragma_table_info('fence_control_v1') WHERE name = 'format'") &&
         holds("SELECT count(*) FROM fence_control_v1 WHERE format < 7");
}

void refuse_if_old(bool is_old) {
  if (is_old) {
    local_error(Code::configuration, too_old).raise();
  }
}

void create_extension(Pool* pool) {
  try {
    pool->run({"CREATE EXTENSION IF NOT EXISTS fence", {}}, Effect::commits);
  } catch (const Error& error) {
    const std::string& state = error.detail().state;
    if (state == "23505") {  // another process did the same meanwhile
      return;
    }
    // The server has no control file, the server has no library, or the role is no superuser.
    if (state != "0A000" && state != "58P01" && state != "42501") {
      throw;
    }
    if (pool->run(pool->on_primary({find_edition, {}}), Effect::none).value().is_null()) {
      Error(error.kind(),
            problem_of(error) +
                "; hint: the extension needs its files on the server and a superuser; without "
                "them, install the SQL edition with `fence install --edition sql`",
            error.detail())
          .raise();
    }
  }
}

void install(Pool* pool) {
  if (pool->engine == Engine::sqlite) {
    pool->insist({"PRAGMA journal_mode = WAL", {}}, Effect::commits);
    pool->insist(pool->call("fence_install", {}), Effect::commits);
    return;
  }
  create_extension(pool);
  // An extension that is served stays as it is, because only its owner may update it.
  if (has_old_fence(pool, {}) && ask(pool, find_edition, {}).text() == "extension") {
    pool->run({"ALTER EXTENSION fence UPDATE", {}}, Effect::commits);
  }
}

void require_ability(Pool* pool, const Terms& terms) {
  std::string reason;
  try {
    Statement asking = pool->call("fence_capabilities", {});
    asking.sql += pool->engine == Engine::sqlite ? sqlite_features : postgresql_features();
    const Values row = pool->run_all({pool->on_primary(asking)}, Effect::none, terms)[0].rows.at(0);
    refuse_if_old(pool->engine == Engine::sqlite ? has_old_fence(pool, terms)
                                                 : row.at(3).integer() != 0);
    pool->has_append_new = row.at(1).integer() > 0;
    if (row.at(2).integer() > 0) {
      pool->is_distributed = true;
      pool->may_prepare = false;  // Citus forwards a call only if it is planned with its key.
    }
    const Json able = Json::parse(row[0].text());
    if (able["fencing"].is_true()) {
      return;
    }
    reason = able["reason"].text();
    if (pool->engine == Engine::postgresql) {
      reason += "; hint: if this database replaces the original, run `fence adopt`";
    } else if (able["format"].is_null()) {
      reason += "; hint: run `fence install`, or set Options::install";
    } else {
      reason += "; hint: run `fence doctor` to see what to change";
    }
  } catch (const ProgrammingError& error) {
    if (error.detail().state == "3F000") {
      reason = std::string("Fence is not installed; hint: ") + how_to_install;
    } else if (error.detail().state == "42501") {
      refuse_if_old(has_old_fence(pool, terms));  // A grant would be refused, or be of no use.
      const Value role = pool->run_all({{find_role, {}}}, Effect::none, terms)[0].value();
      reason = "permission denied for this role; hint: " + how_to_grant(role, {});
    } else {
      throw;
    }
  }
  local_error(Code::configuration, "fencing is not available in this database: " + reason).raise();
}

void prepare_database(Pool* pool, const Terms& terms) {
  if (pool->options.install) {
    install(pool);
  }
  if (pool->fencing == Fencing::required) {
    require_ability(pool, terms);
  } else {
    refuse_if_old(has_old_fence(pool, terms));
  }
}

}  // namespace

Database open_unchecked(const std::string& url, Options options) {
  const Pool::Opening nothing = [](Pool* /*pool*/, const Terms& /*terms*/) {};
  return Access::database(
      make_local<Pool>(locate(url), Fencing::unfenced, std::move(options), nothing));
}

bool is_too_old(const Database& database) {
  return has_old_fence(Access::pool(database).get(), {});
}

Database Database::open(const std::string& url, Fencing fencing, Options options) {
  Database database = open_lazily(url, fencing, std::move(options));
  database.pool_->open({});
  return database;
}

Database Database::open_lazily(const std::string& url, Fencing fencing, Options options) {
  require_range("Options::timeout", options.timeout, Duration(1));
  return Database(make_local<Pool>(locate(url), fencing, std::move(options), prepare_database));
}

Engine Database::engine() const { return usable(pool_)->engine; }

const std::string& Database::writer() const { return usable(pool_)->writer; }

std::string Database::qualified(const std::string& name) const {
  return usable(pool_)->qualified(name);
}

Result Database::query(const std::string& sql, const Values& values) const {
  return usable(pool_)->run({sql, values}, Effect::commits);
}

Result Database::read(const std::string& sql, const Values& values) const {
  return usable(pool_)->run({sql, values}, Effect::none);
}

void Database::transact(const Work& work) const { usable(pool_)->transact({}, work); }

}  // namespace client
}  // namespace fence

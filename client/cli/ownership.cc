// The commands that change something. A writer never stands on the command line, which others can
// read.
#include "client/cli/progress.h"
#include "client/cli/views.h"
#include "core/base/writer.h"

namespace fence::cli {

namespace {

Values owner(const Arguments& arguments, const std::string& writer = environment("FENCE_WRITER")) {
  if (writer.empty()) {
    throw ProgrammingError(
        "FENCE_WRITER is not set; hint: set it to the owner's writer, which `fence claim` prints");
  }
  if (UuidText spelled{}; !spell_uuid(writer, &spelled)) {
    throw ProgrammingError("FENCE_WRITER is not a valid UUID");
  }
  const std::vector<std::string>& operands = arguments.operands();
  return {operands[0], operands[1], parse_number("EPOCH", operands[2]), writer};
}

Exit show_answer(const Arguments& arguments, std::vector<std::string> columns, const Values& row) {
  return show({{arguments.command()->name, {std::move(columns), {row}}, Section::Form::record}},
              arguments);
}

// SQLite has one writer a file, so no earlier owner's write is open behind a claim.
constexpr const char* check_on_sqlite = "SELECT fence_check($1, $2, $3, $4)";

// NULL unless the namespace is bound to one.
Value shard_space_of(const Database& database, const Value& ns) {
  const std::string sql =
      "SELECT shard_space FROM " + database.qualified("fence_namespaces") + " WHERE namespace = $1";
  Result found;
  is_known_empty([&] { return found = read_primary(database, sql, {ns}); });
  return found.value();
}

Exit depose_shard(const Arguments& arguments, const Database& database, const Value& space,
                  const Value& key, const Value& epoch) {
  const Value shard =
      read_primary(database, "SELECT " + database.qualified("shard_of($1, $2)"), {space, key})
          .value();
  const std::string find = "SELECT epoch FROM " + database.qualified("shard_assignments") +
                           " WHERE space = $1 AND shard = $2 AND executor IS NOT NULL";
  const Value current =
      epoch.is_null() ? Value() : read_primary(database, find, {space, shard}).value();
  const bool applies =
      epoch.is_null() || (!current.is_null() && current.integer() == epoch.integer());
  const std::string sql = "SELECT " + database.qualified("shard_depose($1, $2)");
  const auto call = [&] { return database.query(sql, {space, shard}); };
  const bool deposed = applies && with_progress("deposing", {}, call).value().integer() != 0;
  std::vector<std::string> columns = {"deposed", "space", "shard"};
  Values row = {deposed, space, shard};
  if (!deposed && !arguments.has("json")) {
    columns.emplace_back("reason");
    row.emplace_back(applies || current.is_null()
                         ? "the shard has no owner"
                         : "the shard is now owned at epoch " + std::to_string(current.integer()));
  }
  show_answer(arguments, std::move(columns), row);
  return deposed ? Exit::done : Exit::found;
}

}  // namespace

Exit claim(const Arguments& arguments) {
  const Database database = arguments.open();
  const std::string given = environment("FENCE_WRITER");
  const Values who = owner(arguments, given.empty() ? database.writer() : given);
  const Value fingerprint =
      database.query("SELECT " + database.qualified("fence_fingerprint($1)"), {who[3]}).value();
  const std::string sql = "SELECT " + database.qualified("oplog_metadata_upsert($1, $2, $3, $4)");
  const Value last =
      with_progress("claiming", {}, [&] { return database.query(sql, who); }).value();
  return show_answer(arguments, {"namespace", "key", "epoch", "last_idx", "fingerprint", "writer"},
                     {who[0], who[1], who[2], last, fingerprint, given.empty() ? who[3] : Value()});
}

Exit drain(const Arguments& arguments) {
  const Values who = owner(arguments);
  const Duration wait =
      arguments.duration("wait", Duration(0), Bare::milliseconds, std::chrono::hours(12))
          .value_or(std::chrono::seconds(10));
  const Database database = arguments.open({}, wait);
  const std::string sql =
      database.engine() == Engine::sqlite
          ? check_on_sqlite
          : "SELECT fence.fence_drain($1, $2, $3, $4, " + std::to_string(wait.count()) + ")";
  const Value drained =
      with_progress("draining", wait, [&] { return database.read(sql, who); }).value();
  show_answer(arguments, {"drained"}, {drained});
  return drained.integer() != 0 ? Exit::done : Exit::found;
}

Exit evict(const Arguments& arguments) {
  const Values who = owner(arguments);
  const Database database = arguments.open();
  const bool sqlite = database.engine() == Engine::sqlite;
  const std::string sql = sqlite ? check_on_sqlite : "SELECT fence.fence_evict($1, $2, $3, $4)";
  const Value ended =
      with_progress("evicting", {}, [&] { return database.query(sql, who); }).value();
  return show_answer(arguments, {"evicted"}, {sqlite ? 0 : ended});
}

Exit depose(const Arguments& arguments) {
  const std::vector<std::string>& operands = arguments.operands();
  const Values what = {operands[0], operands[1],
                       operands.size() > 2 ? parse_number("EPOCH", operands[2]) : Value()};
  const Database database = arguments.open();
  if (const Value space = shard_space_of(database, what[0]); !space.is_null()) {
    return depose_shard(arguments, database, space, what[1], what[2]);
  }
  const std::string sql = "SELECT " + database.qualified("fence_depose($1, $2, $3)");
  const Value deposed =
      with_progress("deposing", {}, [&] { return database.query(sql, what); }).value();
  const std::string find =
      "SELECT CASE WHEN writer IS NULL THEN 'the key has no owner'"
      " ELSE 'the key is now owned at epoch ' || epoch END FROM " +
      database.qualified("oplog_status") + " WHERE namespace = $1 AND key = $2";
  Result found;
  const auto key = [&] { return found = read_primary(database, find, {operands[0], operands[1]}); };
  const bool explains = deposed.integer() == 0 && !arguments.has("json");
  if (const Value reason = explains && is_known_empty(key) ? "no such key" : found.value();
      !reason.is_null()) {
    show_answer(arguments, {"deposed", "reason"}, {deposed, reason});
  } else {
    show_answer(arguments, {"deposed"}, {deposed});
  }
  return deposed.integer() != 0 ? Exit::done : Exit::found;
}

Exit adopt(const Arguments& arguments) {
  const Database database = arguments.open();
  if (database.engine() == Engine::sqlite) {
    throw ProgrammingError(
        "adopt applies only to PostgreSQL, because Fence cannot detect that a SQLite file is a "
        "copy; hint: use fence_anchor() to detect an outdated copy");
  }
  const bool is_copy = !capabilities(database)["fencing"].is_true();
  if (is_copy && !arguments.has("yes")) {
    throw ProgrammingError(
        "adopting a copy gives each key two owners if the original database still accepts writes; "
        "hint: shut the original down permanently, then pass --yes");
  }
  const Result generation =
      with_progress("adopting", {}, [&] { return database.query("SELECT fence.fence_adopt()"); });
  return show_answer(arguments, {"was_copy", "generation"}, {is_copy, generation.value()});
}

}  // namespace fence::cli

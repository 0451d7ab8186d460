#include "client/src/lease/older_jobs.h"

#include "client/src/attempts.h"

namespace fence {
inline namespace client {

namespace {

constexpr const char* tick_name = "fence.tick";
constexpr const char* started_name = "fence.started";
constexpr const char* finished_name = "fence.finished";
constexpr const char* step_name = "fence.step";

// The value with the first name, a column of the one with the second, and the Unix time in ms.
Values read_marks(const Pool& pool, const Values& ns_key_and_names, const std::string& column,
                  const Send& send) {
  const std::string from =
      " FROM " + pool.qualified("fenced_values") + " WHERE namespace = $1 AND key = $2 AND name = ";
  const char* clock = pool.engine == Engine::sqlite
                          ? "CAST(round((julianday('now') - 2440587.5) * 86400000) AS INTEGER)"
                          : "(extract(epoch FROM pg_catalog.clock_timestamp()) * 1000)::bigint";
  const std::string sql =
      "SELECT (SELECT value" + from + "$3), (SELECT " + column + from + "$4), " + clock;
  return send({pool.on_primary({sql, ns_key_and_names})}, Effect::none).at(0).rows.at(0);
}

std::optional<int64_t> number_in(const Value& mark, const std::string& name) {
  try {
    return mark.is_null() ? std::nullopt : std::optional(mark.integer());
  } catch (const ProgrammingError&) {
    throw ProgrammingError("the key's value " + name +
                           " is not a decimal integer; hint: remove it with fenced_remove");
  }
}

}  // namespace

bool has_job_calls(Pool* pool, const Send& send) {
  const char* sql = pool->engine == Engine::sqlite
                        ? "SELECT 1 FROM pragma_function_list WHERE name = 'fence_once'"
                        : "SELECT 1 FROM pg_catalog.pg_proc WHERE proname = 'fence_once'"
                          " AND pronamespace = pg_catalog.to_regnamespace('fence')";
  if (!pool->has_job_calls &&
      !send({pool->on_primary({sql, {}})}, Effect::none).at(0).rows.empty()) {
    pool->has_job_calls = true;
  }
  return pool->has_job_calls;
}

Json older_once(const Pool& pool, const std::string& ns, const std::string& key,
                const Schedule& schedule, Instant began, const Send& send,
                const std::function<Json()>& campaign) {
  Json run(json_object());
  // Null if the job is due.
  const auto skip = [&] {
    const int64_t waited = (now() - began).count();
    const Values marks = read_marks(pool, {ns, key, tick_name, started_name}, "value", send);
    bool done = false;
    bool overtaken = false;
    if (schedule.tick) {
      const std::optional<int64_t> stored = number_in(marks[0], tick_name);
      done = stored == schedule.tick;
      overtaken = stored > schedule.tick;
      run.set(tick_name, Json::string(std::to_string(*schedule.tick)));
    }
    if (schedule.min_interval) {
      const int64_t since = marks[2].integer() - waited - schedule.min_interval->count();
      done = done || number_in(marks[1], started_name) > since;
      run.set(started_name, Json::string(marks[2].text()));
    }
    return done || overtaken ? Json(json_object())
                                   .set("state", Json::string(overtaken ? "overtaken" : "done"))
                                   .set("tick", Json::string(marks[0].text()))
                             : Json();
  };
  if (Json before = skip(); !before.is_null()) {
    return before;
  }
  Json answer = campaign();
  if (!answer["owned"].is_true()) {
    return answer;
  }
  const Json after = attempt(pool.options.backoff, skip, is_unanswered);
  return after.is_null() ? answer.set("run", Json::string(run.dump())) : after;
}

// An owner's transactions come one at a time, so the stored step is that of the last one to commit.
Statement older_step(const LogState& log) {
  const std::string step = random_uuid();
  return {"SELECT CAST($7 AS text), " + log.pool->qualified("fence_assert($1, $2, $3, $4), ") +
              log.pool->qualified("fenced_put($1, $2, $3, $4, $5, $6)"),
          {log.ns, log.key, log.epoch, log.writer, step_name, Value::bytes(step), step}};
}

bool older_finish(const LogState& log, const std::string& run,
                  const std::optional<std::string>& steps, const Send& send) {
  const Values marks =
      read_marks(*log.pool, {log.ns, log.key, step_name, finished_name}, "epoch", send);
  if (steps && marks[1].text() == std::to_string(log.epoch)) {
    return true;
  }
  if (steps && !steps->empty() && *steps != marks[0].text()) {
    send({log.call("fence_check")}, Effect::none);
    return false;
  }
  const Json values = Json::parse(run).set(finished_name, Json::string(marks[2].text()));
  std::vector<Statement> changes = {log.call("fenced_remove", {step_name})};
  for (const char* name : {tick_name, started_name, finished_name}) {
    if (!values[name].is_null()) {
      changes.push_back(log.call("fenced_put", {name, Value::bytes(values[name].text())}));
    }
  }
  send(changes, Effect::commits);
  return true;
}

}  // namespace client
}  // namespace fence

// The scheduled jobs of `fence status`.
#include <algorithm>
#include <charconv>
#include <map>
#include <tuple>

#include "client/cli/views.h"
#include "client/src/failure.h"

namespace fence::cli {

namespace {

constexpr int64_t seconds_a_day = 86'400;
// From here on, fence_once refuses the ticks of hosts whose clocks are right.
constexpr int64_t far_ahead_s = 2 * seconds_a_day;
// A standby's clock may be a little behind that of the primary, which dated the success.
constexpr int64_t tolerated_skew_ms = 60'000;
// The year 2001 in milliseconds.
constexpr int64_t least_tick_in_ms = 1'000'000'000'000;

// Any writer of the key can store any bytes under the names of a job's values.
std::optional<int64_t> integer_in(const Value& value) {
  const std::string& text = value.text();
  int64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  const bool whole = error == std::errc() && end == text.data() + text.size();
  return whole && text.size() <= 20 ? std::optional(number) : std::nullopt;
}

// One row for each job, by namespace and key. Grouped and not joined, for the reason given at
// Views::leases().
Section read_jobs(const Views& views) {
  const Database& database = views.database();
  const bool sqlite = database.engine() == Engine::sqlite;
  const std::string value = sqlite ? "CAST(coalesce(substr(value, 1, 21), '') AS TEXT)"
                                   : "pg_catalog.encode(pg_catalog.substr(value, 1, 21), 'escape')";
  const std::string parts =
      "SELECT namespace, key, name, epoch, " + value +
      " AS word, CAST(NULL AS text) AS since FROM " + database.qualified("fenced_values") +
      " WHERE name IN ('fence.finished', 'fence.tick', 'fence.attempted',"
      " 'fence.skipped') UNION ALL SELECT namespace, key, 'key', epoch, NULL, NULL"
      " FROM " +
      database.qualified("oplog_status") +
      " UNION ALL SELECT namespace, key, 'owner', epoch, label, " +
      (sqlite ? "since" : in_utc("since")) + " FROM " + database.qualified("fence_candidates") +
      " WHERE position = 0";
  const auto of = [](const std::string& name, const char* column, const char* as) {
    return ", max(CASE name WHEN '" + name + "' THEN " + column + " END) AS " + as;
  };
  return views.select(
      "jobs",
      "namespace, key, max(since) AS since" + of("key", "epoch", "last_epoch") +
          of("owner", "epoch", "owner_epoch") + of("owner", "word", "label") +
          of("fence.finished", "epoch", "success_epoch") + of("fence.finished", "word", "success") +
          of("fence.tick", "word", "tick") + of("fence.skipped", "word", "skipped"),
      "(" + parts + ")", {"namespace", "key"},
      "GROUP BY 1, 2 HAVING count(CASE WHEN name IN"
      " ('fence.finished', 'fence.tick', 'fence.attempted') THEN 1 END) > 0 ORDER BY 1, 2",
      INT64_MAX);
}

// Whether an ownership has ended since the last success. No epoch after that success and up to
// fence.skipped was an attempt.
bool has_failed(const Named& job) {
  const int64_t success = job.number("success_epoch").value_or(0);
  const int64_t running = job.number("owner_epoch") > success ? 1 : 0;
  return job.number("last_epoch").value_or(0) - running >
         std::max(success, integer_in(job["skipped"]).value_or(0));
}

// A tick such as 2026123103 spells the day of its run, and only looks like a Unix time.
bool spells_day(int64_t tick, int64_t run_ms) {
  const int64_t run_s = run_ms / 1000;
  for (const int64_t zone_s : {-seconds_a_day, int64_t{0}, seconds_a_day}) {
    std::string day = iso_time(std::clamp(run_s + zone_s, int64_t{0}, least_tick_in_ms) * 1000);
    day.erase(std::remove(day.begin(), day.end(), '-'), day.end());
    if (std::to_string(tick).compare(0, 8, day, 0, 8) == 0) {
      return true;
    }
  }
  return false;
}

Value warning_of(const Named& job, int64_t now_ms) {
  std::string text;
  const auto add = [&](const std::string& part) { text += (text.empty() ? "" : ", ") + part; };
  const std::optional<int64_t> tick = integer_in(job["tick"]);
  const std::optional<int64_t> success_ms = integer_in(job["success"]);
  if (!tick && !job["tick"].is_null()) {
    add("malformed tick");
  } else if (tick && *tick > now_ms / 1000 + far_ahead_s &&
             !spells_day(*tick, success_ms.value_or(now_ms))) {
    add(*tick >= least_tick_in_ms ? "tick far ahead (milliseconds?)"
                                  : "tick " + brief_age(*tick * 1000 - now_ms) + " ahead");
  }
  if (!success_ms && !job["success"].is_null()) {
    add("malformed success");
  } else if (success_ms && *success_ms > now_ms + tolerated_skew_ms) {
    add("success " + brief_age(*success_ms - now_ms) + " ahead");
  }
  return text.empty() ? Value() : text;
}

}  // namespace

Report job_sections(const Views& views, const Arguments& arguments, int64_t limit) {
  const bool json = arguments.has("json");
  const Section stored = read_jobs(views);
  if (stored.result.rows.empty() && !json) {
    return {};
  }
  const int64_t now_ms = read_now_ms(views.database());
  Section jobs{"jobs",
               {{"namespace", "key", json ? "success_ms" : "last_success", "tick", "label",
                 "running_since", "failed", "warning"},
                {}}};
  // In JSON a tick is text too, because JavaScript's numbers cannot hold it.
  const auto text_of = [&](int64_t tick) { return json ? std::to_string(tick) : tick_text(tick); };
  std::map<std::tuple<bool, bool, bool>, std::vector<Values>, std::greater<>> by_urgency;
  stored.each_row([&](const Values& values) {
    const Named job{stored, values};
    const std::optional<int64_t> success_ms = integer_in(job["success"]);
    const std::optional<int64_t> tick = integer_in(job["tick"]);
    const bool failed = has_failed(job);
    const Value warning = warning_of(job, now_ms);
    const Value& since = job["since"];
    by_urgency[{failed, !job["owner_epoch"].is_null(), !warning.is_null()}].push_back(
        {job["namespace"], job["key"],
         json || !success_ms ? Value(success_ms) : iso_time(*success_ms),
         tick ? Value(text_of(*tick)) : Value(), job["label"],
         json || since.is_null() ? since : whole_seconds(since.text()), failed, warning});
  });
  for (auto& [urgency, rows] : by_urgency) {
    std::move(rows.begin(), rows.end(), std::back_inserter(jobs.result.rows));
  }
  jobs.keep_rows(limit);
  return {jobs};
}

}  // namespace fence::cli

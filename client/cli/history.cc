// `fence history`: the view fence_history as a table, or as the rows of a timeline.
#include <algorithm>
#include <ctime>

#include "client/cli/timeline.h"
#include "client/cli/times.h"
#include "client/cli/views.h"

namespace fence::cli {

namespace {

const std::vector<std::string> by_key = {"namespace", "key"};

// fence_history with each key's last release, which the view lacks on SQLite. There it waits for a
// successor in the row with seq 0, which counts while the key has that epoch and no writer.
std::string history_rows(const Database& database) {
  const std::string view = "SELECT * FROM " + database.qualified("fence_history");
  if (database.engine() != Engine::sqlite) {
    return "(" + view + ")";
  }
  const auto time = [](const std::string& ms) {
    return "strftime('%Y-%m-%dT%H:%M:%fZ', " + ms + " / 1000.0, 'unixepoch')";
  };
  // The casts give both parts the same affinities, or no condition would reach their indexes.
  return "(" + view + " UNION ALL SELECT h.namespace, h.key, CAST(NULL AS INTEGER), " +
         time("h.at_ms") + ", h.cause, h.epoch, h.label, " + time("h.since_ms") +
         ", h.held_ms, h.lease_ms, h.silent_ms, h.next_epoch, h.next_label, CAST(NULL AS TEXT),"
         " CAST(0 AS INTEGER) FROM fence_meta_v1 m CROSS JOIN fence_history_v1 h"
         " ON (h.namespace, h.key, h.seq, h.epoch) = (m.namespace, m.key, 0, m.epoch)"
         " WHERE m.deleted_at IS NULL AND m.writer = zeroblob(16))";
}

// When the ownership ended, which can be long before its row was written.
std::string end_in_ms(const Database& database) {
  return "coalesce(" + in_ms(database, "since") + " + held_ms, " + in_ms(database, "at") + ")";
}

// None if --since is absent or a point in time.
std::optional<int64_t> period_ms(const Arguments& arguments) {
  if (parse_time(arguments.text("since"), int64_t{1000} * std::time(nullptr))) {
    return std::nullopt;
  }
  const std::optional<Duration> period =
      arguments.duration("since", Duration(0), Bare::refused, longest_age);
  return period ? std::optional<int64_t>(period->count()) : std::nullopt;
}

// Where --since begins, by the database's clock.
std::optional<int64_t> start_ms(const Arguments& arguments, const Database& database,
                                std::optional<int64_t> period) {
  if (!arguments.has("since")) {
    return std::nullopt;
  }
  const int64_t now_ms = read_now_ms(database);
  const std::optional<int64_t> start =
      period ? now_ms - *period : parse_time(arguments.text("since"), now_ms);
  if (!start || *start > now_ms) {
    throw ProgrammingError("--since is later than the database's time, " + iso_time(now_ms) +
                           "; hint: a time is in UTC unless it has a zone, such as +01:00");
  }
  return start;
}

// Oldest first. for_text: by their ends, and with the further columns end_ms and free_ms.
Section latest_rows(const Views& views, std::optional<int64_t> start, bool one_key, bool for_text) {
  const Database& database = views.database();
  const auto time = [&](const char* column) {
    return database.engine() == Engine::sqlite ? column : in_utc(column);
  };
  std::string columns = "namespace, key, seq, " + time("at") + ", cause, epoch, label, " +
                        time("since") +
                        ", held_ms, lease_ms, silent_ms, next_epoch, next_label, role, evicted";
  if (for_text) {
    columns += ", " + end_in_ms(database) + " AS end_ms, " + in_ms(database, "at") + " - " +
               end_in_ms(database) + " AS free_ms";
  }
  const std::string recent =
      start ? "AND " + in_ms(database, "at") + " >= " + std::to_string(*start) : "";
  // One key's ownerships have ended in the order of seq, even if the clock was set back.
  const std::string by_time =
      std::string(for_text ? "end_ms DESC, " : "") + "parts.at DESC, 1 DESC, 2 DESC, ";
  Section section =
      views.select("history", columns, history_rows(database), by_key,
                   recent + " ORDER BY " + (one_key ? "" : by_time) + "seq DESC NULLS FIRST");
  std::vector<Values> rows;
  section.each_row([&](const Values& row) { rows.push_back(row); });
  section.result.rows.assign(rows.rbegin(), rows.rend());
  section.spool = {};
  return section;
}

Value duration_cell(const Value& ms) { return ms.is_null() ? ms : brief_age(ms.integer()); }

std::string ended_cell(const Named& row) {
  const std::string& cause = row["cause"].text();
  std::string text = cause;
  if (cause == "deposed" && !row["role"].is_null()) {
    text += " by " + row["role"].text();
  }
  const std::optional<int64_t> silent = row.number("silent_ms");
  const std::optional<int64_t> lease = row.number("lease_ms");
  // An owner renews after a third of its lease, so half is a sign of trouble.
  if (silent && lease &&
      (cause == "expired" ||
       ((cause == "released" || cause == "deposed") && *silent > *lease / 2))) {
    text += ", silent " + brief_age(*silent) + " of " + brief_age(*lease);
  }
  if (row.number("evicted") > 0) {
    text += ", evicted " + row["evicted"].text();
  }
  if (row.number("free_ms") > 60'000) {
    text += ", free " + brief_age(row["free_ms"].integer());
  }
  return text;
}

Value next_cell(const Named& row) {
  if (row["seq"].is_null()) {
    return "nobody yet";
  }
  return row["next_label"].is_null() && !row["next_epoch"].is_null()
             ? "epoch " + row["next_epoch"].text()
             : row["next_label"];
}

bool finished_job(const Views& views, const Value& epoch) {
  const Section success =
      views.select("success", "epoch", "fenced_values", by_key, "AND name = 'fence.finished'", 1);
  return success.result.value().text() == epoch.text();
}

// The last line for one key, unless a row of the history already tells how it stands. Without it,
// the owner before a clean stop or a fast crash loop would seem to be the last one.
std::optional<Values> present_of(const Views& views, bool shows_rows) {
  const Section owner = views.select("owner", "epoch, label, " + ms_since(views.database()),
                                     "fence_candidates", by_key, "AND position = 0", 1);
  if (!owner.result.rows.empty()) {
    const Values& row = owner.result.rows[0];
    return Values{"now", row[0], row[1], duration_cell(row[2])};
  }
  const Section record =
      views.select("record",
                   "epoch, CASE WHEN deleted THEN 'deleted' WHEN writer IS NULL THEN 'released'"
                   " ELSE 'held without a lease' END",
                   "oplog_status", by_key, "AND epoch IS NOT NULL", 1);
  if (record.result.rows.empty()) {
    return std::nullopt;
  }
  const Value& epoch = record.result.rows[0][0];
  const Value& state = record.result.rows[0][1];
  const Section last = views.select("last", "epoch, label, held_ms", history_rows(views.database()),
                                    by_key, "ORDER BY seq DESC NULLS FIRST", 1);
  if (last.result.value().text() == epoch.text()) {
    const Values& row = last.result.rows.at(0);
    return shows_rows ? std::nullopt
                      : std::optional(Values{"now", row[0], row[1], duration_cell(row[2]),
                                             "earlier", "nobody yet"});
  }
  const bool done = state.text() == "released" && finished_job(views, epoch);
  return Values{"now", epoch, Value(), Value(), done ? "done" : state};
}

Section as_table(const Section& history, const Views& views,
                 const std::vector<std::string>& operands, bool one_key) {
  Section table{"history", {{"at", "key", "epoch", "owner", "held", "ended", "next"}, {}}};
  table.if_empty = history.if_empty;
  table.titled = false;
  for (const Values& values : history.result.rows) {
    const Named row{history, values};
    const std::string& ns = row["namespace"].text();
    table.result.rows.push_back(
        {iso_time(row.number("end_ms").value_or(0)),
         (!operands.empty() && operands[0] == ns ? "" : ns + "/") + row["key"].text(), row["epoch"],
         row["label"], duration_cell(row["held_ms"]), ended_cell(row), next_cell(row)});
  }
  if (one_key) {
    table.keep_columns({"at", "epoch", "owner", "held", "ended", "next"});
    if (const std::optional<Values> present = present_of(views, !table.result.rows.empty())) {
      table.result.rows.push_back(*present);
    }
  }
  return table;
}

// Released keys whose last epoch has no row.
int64_t count_unrecorded(const Views& views) {
  const Database& database = views.database();
  const std::string both =
      "(SELECT namespace, key, epoch, 1 AS unrecorded FROM " + database.qualified("oplog_status") +
      " WHERE writer IS NULL AND epoch IS NOT NULL AND NOT deleted AND key NOT LIKE 'member/%/%'"
      " UNION ALL SELECT namespace, key, epoch, 0 FROM " +
      history_rows(database) + " AS ended WHERE next_epoch IS NULL)";
  const Value count = views
                          .select("count", "count(*) OVER ()", both, by_key,
                                  "GROUP BY namespace, key, epoch HAVING min(unrecorded) = 1", 1)
                          .result.value();
  return count.is_null() ? 0 : count.integer();
}

std::string timeline_of(const Views& views, Timeline timeline, std::optional<int64_t> start) {
  const Database& database = views.database();
  std::string in_period;
  std::string has_predecessor = "0";
  if (start) {
    const std::string from = " >= " + std::to_string(*start);
    // A depose or a failover is marked when it happened, which can be after the lease's end.
    in_period = " WHERE " + end_in_ms(database) + from +
                " OR cause IN ('deposed', 'failover') AND " + in_ms(database, "at") + from;
    // Or a row from before the period would seem to have been trimmed. It is looked up only for
    // the first row of a series, since the extension reads all of a key's rows for that.
    const bool sqlite = database.engine() == Engine::sqlite;
    has_predecessor =
        "CASE WHEN seq - 1 = coalesce(lag(seq) OVER (PARTITION BY namespace, key ORDER BY seq), 0)"
        " OR seq IS NULL THEN 1 ELSE (SELECT count(*) FROM " +
        database.qualified(sqlite ? "fence_history_v1" : "fence_history") +
        " AS b WHERE b.namespace = ended.namespace AND b.key = ended.key"
        " AND b.seq = ended.seq - 1) END";
  }
  // In one statement, so that a handover in between is neither missed nor drawn twice.
  const std::string both =
      "(SELECT namespace, key, label, since, cause, held_ms, " + in_ms(database, "at") +
      " AS at_ms, seq, " + has_predecessor + " AS has_predecessor FROM " + history_rows(database) +
      " AS ended" + in_period +
      " UNION ALL SELECT namespace, key, label, since, NULL, NULL, NULL, NULL, 0 FROM " +
      database.qualified("fence_candidates") + " WHERE position = 0)";
  const Section rows =
      views.select("history",
                   "namespace, key, label, cause, held_ms, at_ms, seq, has_predecessor, " +
                       in_ms(database, "since") + " AS since_ms",
                   both, by_key, "", INT64_MAX);
  rows.each_row([&](const Values& values) {
    const Named row{rows, values};
    timeline.tenures.push_back({row["namespace"].text() + "/" + row["key"].text(),
                                row["label"].text(), row["cause"].text(), row.number("since_ms"),
                                row.number("held_ms").value_or(0), row.number("at_ms").value_or(0),
                                row.number("seq"), is_member_key(row["key"].text()),
                                row.number("has_predecessor") > 0});
  });
  timeline.unrecorded_releases = count_unrecorded(views);
  if (timeline.tenures.empty() && timeline.unrecorded_releases == 0) {
    return "history: " + views.noting_unknown_key(rows).if_empty + "\n";
  }
  timeline.now_ms = read_now_ms(database);
  if (start) {
    timeline.period_ms = std::clamp<int64_t>(timeline.period_ms.value_or(timeline.now_ms - *start),
                                             1000, Duration(longest_age).count());
  }
  return draw(timeline);
}

}  // namespace

Exit history(const Arguments& arguments) {
  const std::vector<std::string>& operands = arguments.operands();
  const bool json = arguments.has("json");
  if (arguments.has("timeline") && (operands.empty() || json)) {
    throw ProgrammingError(json ? "--timeline has no JSON; hint: omit it to get the rows"
                                : "--timeline needs a NAMESPACE; hint: `fence status` lists them");
  }
  const std::optional<int64_t> period = period_ms(arguments);
  const Views views(arguments, 50);
  const std::optional<int64_t> start = start_ms(arguments, views.database(), period);
  if (arguments.has("timeline")) {
    Timeline timeline;
    timeline.period_ms = period;
    timeline.most_lanes = arguments.number("limit", static_cast<int64_t>(timeline.most_lanes), 1);
    print(timeline_of(views, timeline, start));
    return Exit::done;
  }
  const bool one_key = views.names_one_key();
  const Section rows = latest_rows(views, start, one_key, !json);
  if (json) {
    return show({rows}, arguments);
  }
  Section table = as_table(rows, views, operands, one_key);
  table.has_more = rows.has_more;
  write(rows.has_more ? "(older rows not shown; raise --limit)\n" : "");
  return show({views.noting_unknown_key(table)}, arguments);
}

}  // namespace fence::cli

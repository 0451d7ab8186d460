// The commands that go on looking.
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <sstream>
#include <thread>

#include "client/cli/views.h"
#include "client/src/access.h"
#include "client/src/oplog/entries.h"
#include "fence/log.h"

namespace fence::cli {

namespace {

Duration interval(const Arguments& arguments) {
  return arguments.duration("interval", Duration(1)).value_or(std::chrono::seconds(1));
}

std::string line_of(const Entry& entry, const Arguments& arguments) {
  if (arguments.has("json")) {
    return json_line({"idx", "epoch", "payload", "payload_hex"},
                     {entry.idx, entry.epoch, entry.payload, hex(entry.payload)});
  }
  return std::to_string(entry.idx) + "\t" + (entry.epoch ? std::to_string(*entry.epoch) : "-") +
         "\t" + printable(entry.payload);
}

void write_entry(const Entry& entry, const Arguments& arguments) {
  write(line_of(entry, arguments));
  write("\n");
}

constexpr int64_t absent = -2;

// Returns -1 for NULL, and `absent` if the key has no such row. Retries as a log's reads do.
int64_t read_number(Pool& pool, const std::string& column, const char* view, const Values& values,
                    const char* condition = "") {
  const std::string sql = "SELECT coalesce(" + column + ", -1) FROM " + pool.qualified(view) +
                          " WHERE namespace = $1 AND key = $2" + condition;
  const Result found = pool.insist(pool.on_primary({sql, values}), Effect::none);
  return found.rows.empty() ? absent : found.value().integer();
}

// Prints the entries after the idx `cursor` as they arrive. The anchor is the entry that was read
// last, or the first to be read. While it keeps its epoch, the log is the same and was not trimmed
// past it.
void follow(const Database& database, const Arguments& arguments, Duration pause, int64_t cursor,
            int64_t anchor) {
  Pool& pool = *Access::pool(database);
  const std::string& ns = arguments.operands()[0];
  const std::string& key = arguments.operands()[1];
  const auto stored_epoch = [&] {
    return read_number(pool, "epoch", "oplog_entries", {ns, key, anchor}, " AND idx = $3");
  };
  const auto warn_of_trim = [&](int64_t through) {
    warn(arguments, "the log was trimmed; any entries from idx " + std::to_string(cursor + 1) +
                        " to " + std::to_string(through) + " were missed");
  };
  int64_t anchor_epoch = stored_epoch();
  int64_t highest_epoch = anchor_epoch;
  // An entry that is above neither of these may have been printed before the log was replaced.
  int64_t old_epoch = -1;
  int64_t old_idx = -1;
  while (cursor < INT64_MAX) {
    // The checks come after this read, so that no page of a replaced log passes them.
    const std::vector<Entry> page =
        decode_entries(pool.insist(read_page(pool, ns, key, cursor + 1, INT64_MAX), Effect::none));
    if (anchor_epoch == absent || stored_epoch() != anchor_epoch) {
      anchor_epoch = absent;
      // If the log is empty after `last` was read, the entries through `last` are gone.
      const int64_t last =
          std::max<int64_t>(-1, read_number(pool, "last_idx", "oplog_status", {ns, key}));
      const std::vector<Entry> oldest = read_log(database, ns, key, 0, 1);
      const int64_t gone = oldest.empty() ? last : oldest[0].idx - 1;
      if (std::min(last, gone) < cursor) {
        warn(arguments, "the log was deleted or set back at or before idx " +
                            std::to_string(cursor) + "; continuing at a later epoch");
        old_epoch = highest_epoch;
        old_idx = std::max(old_idx, cursor);
        cursor = gone;
        continue;
      }
      // A log can begin at any idx, so a gap before its first entry shows no trim.
      if (!page.empty() && cursor >= 0 && page[0].idx - 1 > cursor) {
        warn_of_trim(page[0].idx - 1);
      } else if (page.empty() && oldest.empty() && last > cursor) {
        warn_of_trim(last);
        cursor = last;
      }
    }
    for (const Entry& entry : page) {
      cursor = anchor = entry.idx;
      anchor_epoch = entry.epoch.value_or(-1);
      highest_epoch = std::max(highest_epoch, anchor_epoch);
      if (anchor_epoch > old_epoch || entry.idx > old_idx) {
        write_entry(entry, arguments);
      }
    }
    flush();
    std::this_thread::sleep_for(page.empty() ? pause : Duration(0));
  }
}

// With the columns that tell most, and with one line for all empty tables.
Report condensed(Report report, size_t room) {
  const std::set<std::string> telling = {"at",
                                         "code",
                                         "pid",
                                         "namespace",
                                         "scope",
                                         "space",
                                         "key",
                                         "keys",
                                         "writer",
                                         "holder",
                                         "address",
                                         "highest_epoch",
                                         "asserted_writer",
                                         "shards",
                                         "remaining_ms",
                                         "waiters",
                                         "waited_ms",
                                         "recalled",
                                         "state",
                                         "held_ms",
                                         "position",
                                         "waiting_ms",
                                         "label"};
  Report shown;
  Section empty{"", {}};
  for (Section& section : report) {
    if (section.result.rows.empty() && !section.has_more && section.if_empty == empty.if_empty) {
      empty.name += (empty.name.empty() ? "" : ", ") + section.name;
      continue;
    }
    std::set<std::string> columns = telling;
    section.keep_columns(columns);
    if (section.name == "leases" && section.full_width() > room) {
      columns.erase("writer");  // the label tells more
      section.keep_columns(columns);
    }
    section.room = room;
    shown.push_back(std::move(section));
  }
  if (!empty.name.empty()) {
    shown.push_back(empty);
  }
  return shown;
}

// Without blank lines, and then with fewer rows of the longest tables, until all have room.
std::string fitted(Report report, const Arguments& arguments) {
  winsize size{};
  if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_row == 0) {
    size = {24, 80, 0, 0};
  }
  report = condensed(std::move(report), size.ws_col);
  std::string picture;
  for (size_t most = size.ws_row; most > 0; --most) {
    std::for_each(report.begin(), report.end(), [&](Section& section) { section.keep_rows(most); });
    picture.clear();
    render(report, arguments, [&](const std::string& text) {
      picture += text == "\n" && most < size.ws_row ? "" : text;
    });
    if (std::count(picture.begin(), picture.end(), '\n') < size.ws_row) {
      break;
    }
  }
  std::istringstream lines(picture);
  std::string text;
  std::string line;
  for (int row = 1; row < size.ws_row && std::getline(lines, line); ++row) {
    text += clipped(line, size.ws_col) + "\n";
  }
  return text;
}

}  // namespace

Exit tail(const Arguments& arguments) {
  const Duration pause = interval(arguments);
  const int64_t limit = arguments.number("limit", 10);
  const Views views(arguments);
  const std::string& ns = arguments.operands()[0];
  const std::string& key = arguments.operands()[1];
  const Database& database = views.database();
  read_log(database, ns, key, 0, 0);  // says so where the role may not see it; the view does not
  const Result last =
      read_primary(database,
                   "SELECT coalesce(last_idx, -1) FROM " + database.qualified("oplog_status") +
                       " WHERE namespace = $1 AND key = $2",
                   {ns, key});
  if (last.rows.empty() && !arguments.has("follow")) {
    throw ProgrammingError(
        "key does not exist; hint: run `fence status --all` to list the keys, or pass --follow to "
        "wait for it");
  }
  const int64_t end = last.rows.empty() ? -1 : last.value().integer();
  // Counts entries, because idx can have gaps. No payload is read.
  const Value first =
      read_primary(
          database,
          "SELECT min(idx) FROM (SELECT idx FROM " + database.qualified("oplog_entries") +
              " WHERE namespace = $1 AND key = $2 AND idx <= $3 ORDER BY idx DESC LIMIT $4)"
              " AS newest",
          {ns, key, end, limit})
          .value();
  const int64_t cursor = first.is_null() ? end : first.integer() - 1;
  if (arguments.has("follow")) {
    follow(database, arguments, pause, cursor, first.is_null() ? end : first.integer());
  } else if (cursor < end) {
    const auto show_entry = [&](const Entry& entry) { write_entry(entry, arguments); };
    replay_log(database, ns, key, show_entry, cursor + 1, end);
    flush();
  }
  return Exit::done;
}

Exit top(const Arguments& arguments) {
  const Duration pause = interval(arguments);
  const Views views(arguments, 8);
  const bool screen = isatty(STDOUT_FILENO) != 0 && !arguments.has("json");
  for (int64_t left = arguments.number("count", INT64_MAX, 1); left > 0; --left) {
    std::string picture;
    try {
      // One long line must not hide who is next for the other keys.
      const Section campaigns = views.campaigns("position, namespace, key");
      const Report report =
          views.is_sql_edition()
              ? Report{views.owners(), views.leases(), campaigns, views.holders()}
              : Report{views.owners(),      views.leases(),  campaigns,       views.executors(),
                       views.delegations(), views.waiters(), views.holders(), views.refusals()};
      if (screen) {
        picture = fitted(report, arguments);
      } else {
        show(report, arguments);
      }
    } catch (const Error& error) {
      if (!screen) {
        throw;
      }
      picture = printable(error.what());  // a failover is just when somebody is watching
    }
    // No mode of the terminal is changed, so Ctrl-C needs no handler.
    print((screen ? "\033[H\033[J" : "") + picture);
    std::this_thread::sleep_for(left > 1 ? pause : Duration(0));
  }
  return Exit::done;
}

}  // namespace fence::cli

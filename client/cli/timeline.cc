#include "client/cli/timeline.h"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <tuple>

#include "client/cli/text.h"

namespace fence::cli {

namespace {

constexpr size_t page_columns = 80;
constexpr size_t most_label_columns = 24;
constexpr int64_t second_ms = 1000, minute_ms = 60'000, hour_ms = 3'600'000, day_ms = 86'400'000;

struct Mark {
  const char* cause;
  char sign;
};
// Where two meet in a column, the later one shows.
constexpr std::array<Mark, 4> loss_marks = {
    {{"superseded", 'S'}, {"expired", 'X'}, {"failover", 'F'}, {"deposed", 'D'}}};

// Cuts the period into columns of equal length.
struct Scale {
  int64_t from_ms;
  int64_t to_ms;
  size_t columns;

  size_t column_of(int64_t ms) const {
    const int64_t passed = std::clamp(ms, from_ms, to_ms - 1) - from_ms;
    return passed * static_cast<int64_t>(columns) / (to_ms - from_ms);
  }
};

struct Lane {
  std::string name;
  std::vector<const Tenure*> tenures;
  int64_t first_ms = INT64_MAX;
  int64_t last_ms = INT64_MIN;
};

// A current owner's is after now.
int64_t end_of(const Tenure& tenure) {
  if (tenure.cause.empty()) {
    return INT64_MAX;
  }
  return tenure.since_ms ? *tenure.since_ms + tenure.held_ms : tenure.at_ms;
}

// Without a start, all that is known is the last moment.
int64_t start_of(const Tenure& tenure, int64_t now_ms) {
  return std::min(tenure.since_ms.value_or(end_of(tenure) - 1), now_ms - 1);
}

// A lease can have run out long before the call that wrote its row.
int64_t loss_of(const Tenure& tenure) {
  return tenure.cause == "deposed" || tenure.cause == "failover"
             ? std::max(tenure.at_ms, end_of(tenure))
             : end_of(tenure);
}

std::string counted(size_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

// The least and the most keys that were held at once during a column.
struct Range {
  int64_t least = 0;
  int64_t most = 0;
};

std::vector<Range> ranges_of(const Lane& lane, const Scale& scale, bool members) {
  std::map<int64_t, int64_t> changes;
  for (const Tenure* tenure : lane.tenures) {
    if (tenure->is_member == members) {
      const int64_t start = std::max(start_of(*tenure, scale.to_ms), scale.from_ms);
      ++changes[start];
      --changes[std::max(end_of(*tenure), start)];
    }
  }
  std::vector<Range> ranges(scale.columns);
  auto change = changes.begin();
  int64_t held = 0;
  for (size_t column = 0; column < scale.columns; ++column) {
    ranges[column] = {held, held};
    for (; change != changes.end() && change->first < scale.to_ms &&
           scale.column_of(change->first) == column;
         ++change) {
      held += change->second;
      ranges[column] = {
          change->first == scale.from_ms ? held : std::min(ranges[column].least, held),
          std::max(ranges[column].most, held)};
    }
  }
  return ranges;
}

// Fills the blanks of `bar`. Each new count is written where it begins, or as ~ if it lasts too
// briefly for its digits.
void put_counts(const std::vector<int64_t>& counts, bool shows_zero, std::string* bar) {
  const std::string before = *bar;
  int64_t written = -1;
  for (size_t first = 0, end = 0; first < counts.size(); first = std::max(end, first + 1)) {
    const int64_t count = counts[first];
    end = first;
    while (end < counts.size() && counts[end] == count && before[end] == ' ') {
      ++end;
    }
    if (end == first) {
      continue;
    }
    const std::string digits = std::to_string(count);
    // Two numbers must not touch.
    const bool touches =
        end < counts.size() && before[end] == ' ' && (counts[end] > 0 || shows_zero);
    std::string run(end - first, count == 0 ? ' ' : '=');
    if (count == written || (count == 0 && !shows_zero)) {
      written = count;
    } else if (digits.size() + (touches ? 1 : 0) <= run.size()) {
      run.replace(0, digits.size(), digits);
      written = count;
    } else {
      run.assign(run.size(), '~');
    }
    bar->replace(first, run.size(), run);
  }
}

std::string bar_of(const Lane& lane, const Scale& scale) {
  // A member's key is lost with its shards, so its own mark would only blur theirs.
  const bool only_member = std::all_of(lane.tenures.begin(), lane.tenures.end(),
                                       [](const Tenure* tenure) { return tenure->is_member; });
  std::string bar(scale.columns, ' ');
  for (const Mark& mark : loss_marks) {
    for (const Tenure* tenure : lane.tenures) {
      if (tenure->cause == mark.cause &&
          (!tenure->is_member || only_member || tenure->cause == "deposed")) {
        bar[scale.column_of(loss_of(*tenure))] = mark.sign;
      }
    }
  }
  std::vector<int64_t> counts;
  for (const Range& range : ranges_of(lane, scale, false)) {
    counts.push_back(range.most);
  }
  put_counts(counts, false, &bar);
  const std::vector<Range> members = ranges_of(lane, scale, true);
  for (size_t column = 0; column < scale.columns; ++column) {
    bar[column] = bar[column] == ' ' && members[column].most > 0 ? '.' : bar[column];
  }
  return bar;
}

// By the least of each column, so that no time without an owner is missed.
std::string total_bar(const Lane& all, const Scale& scale, int64_t trimmed_until_ms,
                      bool lacks_last_owners) {
  std::string bar(scale.columns, ' ');
  if (trimmed_until_ms > scale.from_ms) {
    std::fill_n(bar.begin(), scale.column_of(trimmed_until_ms - 1) + 1, '?');
  }
  std::vector<int64_t> counts;
  for (const Range& range : ranges_of(all, scale, false)) {
    counts.push_back(range.least);
  }
  // After a clean shutdown the last owners have no rows yet, and their time was no outage.
  for (size_t end = counts.size(); lacks_last_owners && end > 0 && counts[end - 1] == 0; --end) {
    bar[end - 1] = '?';
  }
  put_counts(counts, true, &bar);
  return bar;
}

size_t held_now(const Lane& lane) {
  return std::count_if(lane.tenures.begin(), lane.tenures.end(), [](const Tenure* tenure) {
    return tenure->cause.empty() && !tenure->is_member;
  });
}

// A line with ticks at round times, and a line with those times.
std::array<std::string, 2> axis_of(const Scale& scale) {
  const int64_t least_step =
      11 * (scale.to_ms - scale.from_ms) / static_cast<int64_t>(scale.columns);
  int64_t step = (least_step / day_ms + 1) * day_ms;
  for (const int64_t round :
       {day_ms, 12 * hour_ms, 6 * hour_ms, 3 * hour_ms, 2 * hour_ms, hour_ms, 30 * minute_ms,
        15 * minute_ms, 10 * minute_ms, 5 * minute_ms, 2 * minute_ms, minute_ms, 30 * second_ms,
        15 * second_ms, 10 * second_ms, 5 * second_ms, 2 * second_ms, second_ms}) {
    step = round >= least_step ? round : step;
  }
  std::string line(scale.columns, '-');
  std::string times;
  for (int64_t ms = (scale.from_ms + step - 1) / step * step; ms < scale.to_ms; ms += step) {
    const size_t column = scale.column_of(ms);
    const std::string time = step < minute_ms   ? iso_time(ms).substr(11, 8)
                             : ms % day_ms != 0 ? iso_time(ms).substr(11, 5)
                                                : iso_time(ms).substr(5, 5);
    line[column] = '+';
    if (column + time.size() <= scale.columns + 4) {
      times.resize(column, ' ');
      times += time;
    }
  }
  return {line, times};
}

// In the order in which they begin. If there are too many, the first is the sum of those that
// ended earliest, and *merged says how many these are.
std::vector<Lane> lanes_of(const Lane& all, const Timeline& timeline, size_t* merged) {
  std::map<std::string, Lane> by_label;
  for (const Tenure* tenure : all.tenures) {
    Lane& lane = by_label[tenure->label];
    lane.tenures.push_back(tenure);
    lane.first_ms = std::min(lane.first_ms, start_of(*tenure, timeline.now_ms));
    lane.last_ms = std::max(lane.last_ms, loss_of(*tenure));
  }
  std::vector<Lane> lanes;
  for (auto& [label, lane] : by_label) {
    lane.name = label.empty() ? "(no label)" : printable(label);
    lanes.push_back(std::move(lane));
  }
  Lane others;
  const size_t most = std::max<size_t>(timeline.most_lanes, 1);
  *merged = lanes.size() > most ? lanes.size() - most + 1 : 0;
  std::stable_sort(lanes.begin(), lanes.end(), [](const Lane& left, const Lane& right) {
    return left.last_ms > right.last_ms;
  });
  for (size_t i = 0; i < *merged; ++i, lanes.pop_back()) {
    others.tenures.insert(others.tenures.end(), lanes.back().tenures.begin(),
                          lanes.back().tenures.end());
  }
  std::sort(lanes.begin(), lanes.end(), [](const Lane& left, const Lane& right) {
    return std::tie(left.first_ms, left.name) < std::tie(right.first_ms, right.name);
  });
  if (*merged > 0) {
    others.name = "(" + std::to_string(*merged) + " others)";
    lanes.insert(lanes.begin(), others);
  }
  return lanes;
}

// From that byte on, or from the start of its character.
std::string from_character(const std::string& name, size_t first) {
  while (first > 0 && (name[first] & 0xc0) == 0x80) {
    --first;
  }
  return name.substr(first);
}

// A host's name begins a label and a process id ends it, so the middle goes.
std::string shortened(const std::string& name) {
  if (width(name) <= most_label_columns) {
    return name;
  }
  const std::string tail = clipped(from_character(name, name.size() - 8), 8);
  return clipped(name, most_label_columns - 8) + tail;
}

// Labels that would look alike show where they differ, and a number if that is not enough.
void shorten_names(std::vector<Lane>* lanes) {
  std::map<std::string, std::set<std::string>> alike;
  for (const Lane& lane : *lanes) {
    alike[shortened(lane.name)].insert(lane.name);
  }
  std::set<std::string> taken;
  int number = 1;
  for (Lane& lane : *lanes) {
    std::string name = shortened(lane.name);
    if (const std::set<std::string>& group = alike[name]; group.size() > 1 && name != lane.name) {
      const std::string &first = *group.begin(), &last = *group.rbegin();
      const size_t common =
          std::mismatch(first.begin(), first.end(), last.begin(), last.end()).first - first.begin();
      name = clipped(lane.name, 8) +
             clipped(from_character(lane.name, common - std::min<size_t>(common, 4)),
                     most_label_columns - 8);
    }
    for (lane.name = name; !taken.insert(lane.name).second;) {
      const std::string suffix = " #" + std::to_string(++number);
      lane.name = clipped(name, most_label_columns - suffix.size()) + suffix;
    }
  }
}

// For each key with a gap in seq: until when ownerships may be missing.
std::map<std::string, int64_t> trimmed_until(const Timeline& timeline) {
  std::map<std::string, std::map<int64_t, const Tenure*>> rows_of;
  for (const Tenure& tenure : timeline.tenures) {
    if (tenure.seq && !tenure.is_member) {
      rows_of[tenure.key][*tenure.seq] = &tenure;
    }
  }
  std::map<std::string, int64_t> until;
  for (const auto& [key, rows] : rows_of) {
    for (const auto& [seq, tenure] : rows) {
      if (seq > 1 && !tenure->has_predecessor && rows.count(seq - 1) == 0) {
        until[key] = start_of(*tenure, timeline.now_ms);
      }
    }
  }
  return until;
}

std::string legend_of(const std::string& bars) {
  std::string legend = "8== holds 8 keys";
  size_t line_start = 0;
  const auto explain = [&](char sign, const std::string& meaning) {
    if (bars.find(sign) != std::string::npos) {
      const bool fits = legend.size() - line_start + 5 + meaning.size() <= page_columns;
      line_start = fits ? line_start : legend.size() + 1;
      legend += (fits ? "   " : "\n") + std::string{sign, ' '} + meaning;
    }
  };
  explain('~', "brief change");
  explain('.', "member without shards");
  for (const Mark& mark : loss_marks) {
    explain(mark.sign, mark.cause);
  }
  explain('?', "unknown");
  return legend + "\n";
}

}  // namespace

std::string draw(const Timeline& timeline) {
  int64_t from_ms = timeline.now_ms - second_ms;
  for (const Tenure& tenure : timeline.tenures) {
    from_ms = std::min(from_ms, start_of(tenure, timeline.now_ms));
  }
  from_ms =
      std::max<int64_t>(timeline.period_ms ? timeline.now_ms - *timeline.period_ms : from_ms, 0);
  Lane all{"(total)", {}};
  size_t unknown_starts = 0;
  for (const Tenure& tenure : timeline.tenures) {
    if (loss_of(tenure) >= from_ms) {
      all.tenures.push_back(&tenure);
      unknown_starts += !tenure.since_ms && !tenure.is_member ? 1 : 0;
    }
  }
  size_t trimmed_keys = 0;
  int64_t trimmed_until_ms = 0;
  for (const auto& [key, until_ms] : trimmed_until(timeline)) {
    trimmed_keys += until_ms > from_ms || !timeline.period_ms ? 1 : 0;
    trimmed_until_ms = std::max(trimmed_until_ms, until_ms);
  }
  size_t merged = 0;
  std::vector<Lane> lanes = lanes_of(all, timeline, &merged);
  shorten_names(&lanes);

  size_t name_columns = all.name.size();
  for (const Lane& lane : lanes) {
    name_columns = std::max(name_columns, width(lane.name));
  }
  const size_t now_columns = std::max<size_t>(std::to_string(held_now(all)).size(), 3) + 1;
  const Scale scale{from_ms, timeline.now_ms, page_columns - name_columns - 2 - now_columns};
  std::string text = iso_time(from_ms) + " to " + iso_time(timeline.now_ms) + ", " +
                     brief_age((scale.to_ms - from_ms) / static_cast<int64_t>(scale.columns)) +
                     " a column\n";
  std::string bars;
  const auto put = [&](const std::string& name, const std::string& bar, const std::string& now) {
    text += name + std::string(name_columns + 2 - width(name), ' ') + bar +
            std::string(now_columns - now.size(), ' ') + now + "\n";
    bars += bar;
  };
  const auto [line, times] = axis_of(scale);
  text += std::string(name_columns + 2, ' ') + times + "\n";
  put("", line, "now");
  for (const Lane& lane : lanes) {
    put(lane.name, bar_of(lane, scale), std::to_string(held_now(lane)));
  }
  put(all.name, total_bar(all, scale, trimmed_until_ms, timeline.unrecorded_releases > 0),
      std::to_string(held_now(all)));
  text += "\n" + legend_of(bars);

  const auto note = [&](size_t count, const char* noun, const std::string& rest) {
    text += count > 0 ? "incomplete: " + counted(count, noun) + " " + rest + "\n" : "";
  };
  note(trimmed_keys, "key", "had rows trimmed before " + iso_time(trimmed_until_ms));
  note(unknown_starts, "ownership", "with an unknown start, drawn only at the end");
  note(timeline.unrecorded_releases, "release", "that no successor has recorded yet, not drawn");
  note(merged, "label", "in one lane; raise --limit to part them");
  return text;
}

}  // namespace fence::cli

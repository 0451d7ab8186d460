#include "client/cli/report.h"

#include <algorithm>
#include <cstdio>
#include <numeric>
#include <set>
#include <system_error>
#include <utility>

namespace fence::cli {

namespace {

// SQLite has no such type, and the output is to be the same on both engines.
bool is_boolean(const std::string& column) {
  static const std::set<std::string> names = {"deleted", "recalled", "recovery", "fencing",
                                              "drained", "deposed",  "was_copy", "failed"};
  return names.count(column) > 0;
}

// Beyond what JavaScript's numbers hold.
bool is_wide(const std::string& column) {
  return column.find("epoch") != std::string::npos || column.find("idx") != std::string::npos;
}

// These can reach months, so tables show them with units.
bool is_age(const std::string& column) { return column == "held_ms" || column == "waiting_ms"; }

std::string heading(const std::string& column) {
  return is_age(column) ? column.substr(0, column.rfind('_')) : column;
}

std::string cell(const std::string& column, const Value& value) {
  if (value.is_null()) {
    return "-";
  }
  if (is_boolean(column)) {
    return value.integer() != 0 ? "yes" : "no";
  }
  return is_age(column) ? age(value.integer()) : printable(value.text());
}

using Line = std::vector<std::string>;

void each_line(const Section& section, const std::function<void(const Line&)>& visit) {
  const Line& columns = section.result.columns;
  const bool table = section.form == Section::Form::table;
  if (table) {
    Line headings(columns.size());
    std::transform(columns.begin(), columns.end(), headings.begin(), heading);
    visit(headings);
  }
  bool first = true;
  section.each_row([&](const Values& row) {
    if (!table && !std::exchange(first, false)) {
      visit({});
    }
    Line cells;
    for (size_t i = 0; i < row.size(); ++i) {
      if (table) {
        cells.push_back(cell(columns[i], row[i]));
      } else if (!row[i].is_null()) {
        visit({columns[i], cell(columns[i], row[i])});
      }
    }
    if (table) {
      visit(cells);
    }
  });
}

std::vector<size_t> widths_of(const Section& section) {
  std::vector<size_t> widths;
  each_line(section, [&](const Line& line) {
    widths.resize(std::max(widths.size(), line.size()));
    for (size_t i = 0; i < line.size(); ++i) {
      widths[i] = std::max(widths[i], width(line[i]));
    }
  });
  return widths;
}

size_t line_width(const std::vector<size_t>& widths) {
  return std::accumulate(widths.begin(), widths.end(), 2 * widths.size());
}

// Breaks ASCII text at blanks into lines of at most `columns`, and indents all but the first.
std::string wrapped(std::string_view text, size_t columns, size_t indent) {
  std::string lines;
  while (text.size() > columns) {
    const size_t blank = text.rfind(' ', columns);
    if (blank == std::string_view::npos) {
      break;
    }
    lines.append(text.substr(0, blank)).append("\n").append(indent, ' ');
    text.remove_prefix(blank + 1);
  }
  return lines.append(text);
}

void render_text(const Section& section, const Sink& sink) {
  if (section.result.rows.empty()) {
    sink(section.name + ": " + (section.has_more ? "not shown" : section.if_empty) + "\n");
    return;
  }
  constexpr size_t narrowest = 12;
  std::vector<size_t> widths = widths_of(section);
  while (line_width(widths) > section.room) {
    size_t& widest = *std::max_element(widths.begin(), widths.end());
    if (widest <= narrowest) {
      break;
    }
    --widest;
  }
  if (section.titled) {
    sink(section.name + (section.has_more ? " (" + section.if_more + "):\n" : ":\n"));
  }
  each_line(section, [&](const Line& line) {
    std::string text;
    for (size_t i = 0; i < line.size(); ++i) {
      const bool wraps = section.wraps && i + 1 == line.size();
      const std::string shown = wraps ? wrapped(line[i], widths[i], line_width(widths) - widths[i])
                                      : clipped(line[i], widths[i]);
      text += (section.titled || i > 0 ? "  " : "") + shown;
      text.append(i + 1 < line.size() ? widths[i] - width(shown) : 0, ' ');
    }
    sink(text + "\n");
  });
}

void render_json(const Section& section, const Sink& sink) {
  const bool array = section.form != Section::Form::record;
  sink("\"" + section.name + (array ? "\":[" : "\":"));
  const char* comma = "";
  section.each_row([&](const Values& row) {
    sink(std::exchange(comma, ",") + json_line(section.result.columns, row));
  });
  sink(array ? "]" : "");
}

void require_written(bool done) {
  if (!done) {
    throw std::system_error(errno, std::generic_category(), "could not write to standard output");
  }
}

}  // namespace

size_t Section::full_width() const { return line_width(widths_of(*this)); }

void Section::each_row(const std::function<void(const Values&)>& visit) const {
  const auto completed = [&](const Values& row) { complete ? visit(complete(row)) : visit(row); };
  std::for_each(result.rows.begin(), result.rows.end(), completed);
  spool.each(completed);
}

void Section::keep_rows(size_t most) {
  has_more = has_more || result.rows.size() + spool.size() > most;
  result.rows.resize(std::min(result.rows.size(), most));
  spool.keep(most - result.rows.size());
}

void Section::keep_columns(const std::set<std::string>& names) {
  keep_rows(result.rows.size());  // spooled rows keep all their columns
  for (size_t i = result.columns.size(); i-- > 0;) {
    if (names.count(result.columns[i]) == 0) {
      result.columns.erase(result.columns.begin() + i);
      for (Values& row : result.rows) {
        row.erase(row.begin() + i);
      }
    }
  }
}

const Value& Named::operator[](const char* column) const {
  const std::vector<std::string>& columns = section.result.columns;
  return row.at(std::find(columns.begin(), columns.end(), column) - columns.begin());
}

std::optional<int64_t> Named::number(const char* column) const {
  return (*this)[column].is_null() ? std::nullopt : std::optional((*this)[column].integer());
}

std::string json_line(const std::vector<std::string>& columns, const Values& row) {
  Json object(json_object());
  for (size_t i = 0; i < row.size(); ++i) {
    const Value& value = row[i];
    Json member = value.is_null() ? Json() : Json::string(value.text());
    if (value.type() == Value::Type::integer && !is_wide(columns[i])) {
      member = Json(is_boolean(columns[i]) ? json_boolean(value.integer() != 0)
                                           : json_integer(value.integer()));
    }
    object.set(columns[i], member);
  }
  return printable_json(object.dump());
}

void render(const Report& report, const Arguments& arguments, const Sink& sink) {
  const bool json = arguments.has("json");
  const char* before = json ? "{" : "";
  for (const Section& section : report) {
    sink(std::exchange(before, json ? "," : "\n"));
    (json ? render_json : render_text)(section, sink);
  }
  sink(json ? "}\n" : "");
}

void write(const std::string& text) {
  require_written(std::fwrite(text.data(), 1, text.size(), stdout) == text.size());
}

void flush() { require_written(std::fflush(stdout) == 0); }

void warn(const Arguments& arguments, const std::string& text) {
  const std::string line = arguments.has("json") ? json_line({"warning"}, {printable(text)})
                                                 : "fence: " + printable(text);
  std::fprintf(stderr, "%s\n", line.c_str());
}

void print(const std::string& text) {
  write(text);
  flush();
}

}  // namespace fence::cli

// What a command has to say: as tables for people, or as JSON.
#ifndef FENCE_CLI_REPORT_H
#define FENCE_CLI_REPORT_H

#include <set>
#include <string>
#include <vector>

#include "client/cli/arguments.h"
#include "client/cli/spool.h"
#include "client/cli/text.h"
#include "client/src/json.h"

namespace fence::cli {

struct Section {
  enum class Form {
    table,    // in JSON an array of objects
    records,  // the same, but each value on a line of its own: for long texts
    record,   // one row so; in JSON an object
  };
  std::string name;
  Result result;
  Form form = Form::table;
  std::string if_empty = "none";
  bool has_more = false;   // rows were left out
  Spool spool = {};        // the rows after those of result
  size_t room = SIZE_MAX;  // columns of the terminal, for which the widest cells are clipped
  bool wraps = false;      // the last column goes on in the next line, after a word that fits
  bool titled = true;      // otherwise the text has no name or indent
  // Adds the last columns to each row as it is visited.
  std::function<Values(Values)> complete = {};
  std::string if_more = "more rows not shown";

  // Of the longest line, if nothing is clipped.
  size_t full_width() const;
  void each_row(const std::function<void(const Values&)>& visit) const;
  void keep_rows(size_t most);
  void keep_columns(const std::set<std::string>& names);
};

// A row whose values are found by their column.
struct Named {
  const Section& section;
  const Values& row;

  const Value& operator[](const char* column) const;
  std::optional<int64_t> number(const char* column) const;
};

using Report = std::vector<Section>;

// One object. What a terminal would obey becomes \uNNNN.
std::string json_line(const std::vector<std::string>& columns, const Values& row);

// In JSON one object on one line, with a member for each section.
using Sink = std::function<void(const std::string&)>;
void render(const Report& report, const Arguments& arguments, const Sink& sink);

// To the standard output, where print is write and flush. They throw where that fails.
void write(const std::string& text);
void flush();
void print(const std::string& text);
// Prints one line on standard error, which with --json is an object.
void warn(const Arguments& arguments, const std::string& text);

// Prints it, which ends a command.
inline Exit show(const Report& report, const Arguments& arguments) {
  render(report, arguments, write);
  flush();
  return Exit::done;
}

}  // namespace fence::cli

#endif

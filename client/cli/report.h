// What a command has to say: as tables for people, or as JSON.
#ifndef FENCE_CLI_REPORT_H
#define FENCE_CLI_REPORT_H

#include <set>
#include <string>
#include <vector>

#include "client/cli/arguments.h"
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
  bool has_more = false;  // rows were left out

  void keep_rows(size_t most);
  void keep_columns(const std::set<std::string>& names);
};

using Report = std::vector<Section>;

// Names and payloads are anybody's: what a terminal would obey, and what is no UTF-8, becomes \xNN.
std::string printable(const std::string& bytes);
// As much of a printable line as fits into so many columns of a terminal.
std::string clipped(std::string line, size_t columns);
std::string hex(const std::string& bytes);

Json json_of(const std::vector<std::string>& columns, const Values& row);

// In JSON one object on one line, with a member for each section.
std::string render(const Report& report, const Arguments& arguments);

// To the standard output, at once. Throws where that fails.
void print(const std::string& text);

// Prints it, which ends a command.
inline Exit show(const Report& report, const Arguments& arguments) {
  print(render(report, arguments));
  return Exit::done;
}

}  // namespace fence::cli

#endif

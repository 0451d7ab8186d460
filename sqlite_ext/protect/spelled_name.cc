#include "sqlite_ext/protect/spelled_name.h"

#include "sqlite_ext/state/schema_rows.h"

namespace fence {

namespace {

constexpr std::string_view spaces = " \t\n\f\r";

void skip_spaces(std::string_view& text) {
  while (!text.empty() && spaces.contains(text.front())) {
    text.remove_prefix(1);
  }
}

bool take(std::string_view& text, char token) {
  const bool found = text.starts_with(token);
  text.remove_prefix(found ? 1 : 0);
  return found;
}

// Takes one identifier and the spaces around it. The result is empty if there is none.
std::string_view take_identifier(Call& call, std::string_view& text) {
  skip_spaces(text);
  if (text.find_first_of("\"'`[") != 0) {
    const std::string_view bare = beginning_of(text, text.find_first_of(". \t\n\f\r"));
    text.remove_prefix(bare.size());
    skip_spaces(text);
    return bare;
  }
  const char quote = text.front() == '[' ? ']' : text.front();
  text.remove_prefix(1);
  const std::span<char> name = call.make<char>(text.size());
  for (size_t size = 0; call.ok() && !text.empty();) {
    const char next = text.front();
    text.remove_prefix(1);
    if (next == quote && (quote == ']' || !take(text, quote))) {
      skip_spaces(text);
      return {name.data(), size};
    }
    name[size++] = next;
  }
  return {};
}

std::string_view spelled_column(Call& call, std::string_view text) {
  std::string_view rest = text;
  const std::string_view name = take_identifier(call, rest);
  return rest.empty() && !name.empty() ? name : text;
}

}  // namespace

std::string_view spelled_table(Call& call, std::string_view text) {
  std::string_view rest = text;
  std::string_view name = take_identifier(call, rest);
  if (same_name(name, "main") && take(rest, '.')) {
    name = take_identifier(call, rest);
  }
  return rest.empty() && !name.empty() ? name : text;
}

// The real names are stored, so that stored ones are never taken as spellings.
std::string_view respell_columns(Call& call, const TableShape& shape, const ListRule& rule,
                                 ColumnNames columns) {
  const std::span<char> json = call.make<char>(columns.size() * (6 * longest_name + 4) + 3);
  if (!call.ok()) {
    return {};
  }
  TextSink sink(json.data(), json.size());
  sink.put('[');
  for (size_t i = 0; i < columns.size() && call.ok(); ++i) {
    std::string_view& name = columns[i];
    name = shape.find_column(name) < 0 ? spelled_column(call, name) : name;
    for (const std::string_view earlier : columns.first(i)) {
      if (ListFault fault; same_name(earlier, name)) {
        check_list(call, fault.of_element(rule, static_cast<int64_t>(i), "is a duplicate"));
      }
    }
    const int column = shape.find_column(name);
    sink.put(i == 0 ? "" : ", ");
    sink.put_json(column < 0 ? name : shape.column(column).name);
  }
  sink.put(']');
  return {json.data(), sink.size()};
}

}  // namespace fence

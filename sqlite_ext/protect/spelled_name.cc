#include "sqlite_ext/protect/spelled_name.h"

#include "sqlite_ext/state/schema_rows.h"

namespace fence {

namespace {

constexpr std::string_view spaces = " \t\n\f\r";

void skip_spaces(std::string_view* text) noexcept {
  while (!text->empty() && spaces.find(text->front()) != std::string_view::npos) {
    text->remove_prefix(1);
  }
}

bool take(std::string_view* text, char token) noexcept {
  const bool found = !text->empty() && text->front() == token;
  text->remove_prefix(found ? 1 : 0);
  return found;
}

// Takes one identifier and the spaces around it. Empty: there is none.
std::string_view take_identifier(std::string_view* text, Arena* arena) noexcept {
  skip_spaces(text);
  if (text->find_first_of("\"'`[") != 0) {
    const std::string_view bare = beginning_of(*text, text->find_first_of(". \t\n\f\r"));
    text->remove_prefix(bare.size());
    skip_spaces(text);
    return bare;
  }
  const char quote = text->front() == '[' ? ']' : text->front();
  text->remove_prefix(1);
  char* name = arena->make<char>(text->size());
  for (size_t size = 0; name != nullptr && !text->empty();) {
    const char next = text->front();
    text->remove_prefix(1);
    if (next == quote && (quote == ']' || !take(text, quote))) {
      skip_spaces(text);
      return {name, size};
    }
    name[size++] = next;
  }
  return {};
}

std::string_view spelled_column(std::string_view text, Arena* arena) noexcept {
  std::string_view rest = text;
  const std::string_view name = take_identifier(&rest, arena);
  return rest.empty() && !name.empty() ? name : text;
}

}  // namespace

// The real names are stored, so that stored ones are never taken as spellings.
bool respell_columns(const TableShape& shape, const ListRule& rule, TextList* columns,
                     std::string_view* json, Arena* arena, Failure* failure) noexcept {
  const size_t capacity = static_cast<size_t>(columns->count) * (6 * longest_name + 4) + 3;
  char* text = arena->make<char>(capacity);
  TextSink sink(text, text == nullptr ? 0 : capacity);
  sink.put('[');
  for (int i = 0; i < columns->count; ++i) {
    std::string_view* name = &columns->items[i];
    *name = shape.find_column(*name) < 0 ? spelled_column(*name, arena) : *name;
    for (int j = 0; j < i; ++j) {
      if (same_name(columns->items[j], *name)) {
        ListFault fault;
        return refuse_list(fault.of_element(rule, i, "is a duplicate"), arena, failure);
      }
    }
    const int column = shape.find_column(*name);
    sink.put(i == 0 ? "" : ", ");
    sink.put_json(column < 0 ? *name : shape.column(column).name);
  }
  sink.put(']');
  *json = {text, sink.size()};
  if (arena->failed()) {
    failure->out_of_memory();
  }
  return !arena->failed();
}

std::string_view spelled_table(std::string_view text, Arena* arena) noexcept {
  std::string_view rest = text;
  std::string_view name = take_identifier(&rest, arena);
  if (same_name(name, "main") && take(&rest, '.')) {
    name = take_identifier(&rest, arena);
  }
  return rest.empty() && !name.empty() ? name : text;
}

bool read_spelled_table(Connection* connection, StoredProtection* wanted, TextList* columns,
                        TableShape* shape, Arena* arena, Failure* failure) noexcept {
  if (!shape->read(connection, wanted->relation, nullptr, failure)) {
    return false;
  }
  if (!shape->exists()) {
    wanted->relation = spelled_table(wanted->relation, arena);
    if (!shape->read(connection, wanted->relation, nullptr, failure)) {
      return false;
    }
  }
  if (!respell_columns(*shape, lists::key_columns, columns, &wanted->key_columns, arena, failure)) {
    failure->name_key(wanted->ns, {});
  }
  return !failure->failed();
}

}  // namespace fence

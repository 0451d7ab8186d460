#include "core/base/argument.h"
#include "core/base/number.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/shard/executor_call.h"

namespace fence {

namespace {

enum class Given : unsigned char { number, out_of_range, none };

// Digits, perhaps with a sign before them: a whole number, however great.
bool is_integral_text(std::string_view text) noexcept {
  size_t digits = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] >= '0' && text[i] <= '9') {
      ++digits;
    } else if (i > 0 || text[i] != '-') {
      return false;
    }
  }
  return digits > 0;
}

// A shard: a whole number, or its text. One that no space has is out of range.
Given read_shard_number(sqlite3_stmt* element, int column, int* shard) noexcept {
  ParsedNumber parsed{false, 0};
  switch (sqlite3_column_type(element, column)) {
    case SQLITE_INTEGER:
      parsed = number_from_integer(sqlite3_column_int64(element, column));
      break;
    case SQLITE_FLOAT: {
      const double real = sqlite3_column_double(element, column);
      parsed = number_from_double(real);
      // From 2^53 on every one is whole.
      const bool small = real > -9007199254740992.0 && real < 9007199254740992.0;
      if (!parsed.ok && small && static_cast<double>(static_cast<int64_t>(real)) != real) {
        return Given::none;
      }
      break;
    }
    case SQLITE_TEXT: {
      std::string_view text;
      read_text(element, column, &text);
      if (!is_integral_text(text)) {
        return Given::none;
      }
      parsed = parse_decimal(text);
      break;
    }
    default:
      return Given::none;
  }
  if (!parsed.ok || parsed.value >= most_shards) {
    return Given::out_of_range;
  }
  *shard = static_cast<int>(parsed.value);
  return Given::number;
}

// A list that grows in an arena.
template <typename List>
auto* push(Arena* arena, List* list) noexcept {
  using Item = std::remove_pointer_t<decltype(list->items)>;
  const auto count = static_cast<size_t>(list->count);
  const bool full = count == 0 || (count >= 16 && (count & (count - 1)) == 0);
  if (full) {
    auto* grown = arena->make<Item>(count == 0 ? 16 : 2 * count);
    for (size_t i = 0; grown != nullptr && i < count; ++i) {
      grown[i] = list->items[i];
    }
    list->items = grown;
  }
  return list->items == nullptr ? nullptr : &list->items[list->count++];
}

// Calls take(element) for each element, which returns whether it is a sound one.
template <typename Take>
bool read_elements(Connection* connection, sqlite3_value* value, Sql sql, const Reason& fault,
                   Take take, Failure* failure) noexcept {
  std::string_view json;
  int64_t at = 0;
  const auto refuse = [&] {
    failure->refuse(fault, at);
    return false;
  };
  if (sqlite3_value_type(value) == SQLITE_NULL) {
    return true;
  }
  if (sqlite3_value_type(value) != SQLITE_TEXT) {
    return refuse();
  }
  if (!read_bytes(value, fault, &json, failure)) {
    return false;
  }
  if (!is_json_array(json)) {
    return refuse();
  }
  Use use(connection, sql);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(json));
  }
  while (use.step()) {
    ++at;
    if (sqlite3_column_int(use.get(), 0) != 1 || !take(use.get())) {
      return refuse();
    }
  }
  const bool cut = use.rc() == SQLITE_OK && has_nul(json);  // SQLite stopped reading there
  if (cut || (use.ready() && (use.rc() & 0xff) == SQLITE_ERROR)) {
    ++at;
    return refuse();
  }
  if (use.rc() != SQLITE_OK) {
    failure->pass_on(connection->db, use.rc());
    return false;
  }
  return true;
}

enum HeldColumn : int {
  is_object,
  has_members,
  shard_of_it,
  epoch_of_it,
  other_writer_type,
  whole
};

// An element with shard and epoch. known: both are numbers that can be.
bool take_pair(sqlite3_stmt* element, HeldShard* pair, bool* known) noexcept {
  std::string_view text;
  read_text(element, whole, &text);
  if (sqlite3_column_int(element, has_members) != 1 || has_nul(text)) {
    return false;
  }
  const Given given = read_shard_number(element, shard_of_it, &pair->shard);
  Failure unused;
  *known = given == Given::number && read_number(sqlite3_column_value(element, epoch_of_it),
                                                 reasons::bad_epoch, &pair->epoch, &unused);
  return given != Given::none;
}

bool check_memory(const Arena& arena, Failure* failure) noexcept {
  if (arena.failed()) {
    failure->out_of_memory();
  }
  return !arena.failed();
}

}  // namespace

bool read_held(Connection* connection, sqlite3_value* value, Arena* arena, HeldList* list,
               Failure* failure) noexcept {
  const auto take = [&](sqlite3_stmt* element) {
    HeldShard held;
    bool known = false;
    const bool sound = take_pair(element, &held, &known);
    HeldShard* item = sound && known ? push(arena, list) : nullptr;
    if (item != nullptr) {
      *item = held;
    }
    return sound;
  };
  return read_elements(connection, value, Sql::reported, reasons::bad_held, take, failure) &&
         check_memory(*arena, failure);
}

bool read_conflicts(Connection* connection, sqlite3_value* value, Arena* arena, ConflictList* list,
                    Failure* failure) noexcept {
  const auto take = [&](sqlite3_stmt* element) {
    HeldShard met;
    bool known = false;
    std::string_view other = "false";  // where it is not stated
    read_text(element, other_writer_type, &other);
    const bool sound = take_pair(element, &met, &known) &&
                       (other == "true" || other == "false" || other == "null");
    Conflict* item = sound && known ? push(arena, list) : nullptr;
    if (item != nullptr) {
      *item = {met.shard, met.epoch, other == "true"};
    }
    return sound;
  };
  return read_elements(connection, value, Sql::reported, reasons::bad_fenced, take, failure) &&
         check_memory(*arena, failure);
}

bool read_shard_list(Connection* connection, sqlite3_value* value, Arena* arena, ShardList* list,
                     Failure* failure) noexcept {
  const auto take = [&](sqlite3_stmt* element) {
    int shard = 0;
    const Given given = read_shard_number(element, 1, &shard);
    int* item = given == Given::number ? push(arena, list) : nullptr;
    if (item != nullptr) {
      *item = shard;
    }
    return given != Given::none;
  };
  return read_elements(connection, value, Sql::numbers, reasons::bad_shard_list, take, failure) &&
         check_memory(*arena, failure);
}

}  // namespace fence

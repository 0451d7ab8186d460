#include "sqlite_ext/state/schema_check.h"

#include <algorithm>

#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/state/schema_rows.h"
#include "sqlite_ext/state/sql_words.h"

namespace fence {

namespace {

constexpr const char* marker_row =
    "SELECT 'table', 'fence', 'fence', 'CREATE VIRTUAL TABLE fence USING fence'";

bool is_among(std::span<const char* const> names, std::string_view name) {
  return std::ranges::any_of(names, [&](const char* one) { return same_name(one, name); });
}

// An application may well have a table or a view with one of these names. It then keeps that and
// does without Fence's view, which fence_install creates with IF NOT EXISTS.
bool is_optional(std::string_view name) {
  static constexpr const char* views[] = {"executors", "shard_assignments", "delegations",
                                          "delegation_waiters"};
  return is_among(views, name);
}

// Takes a row of a schema table. A column that is not text is empty.
Difference object_in(const Row& row) {
  Difference object;
  read_column(row, 0, object.type);
  read_column(row, 1, object.name);
  read_column(row, 2, object.table);
  read_column(row, 3, object.sql);
  return object;
}

std::optional<Difference> differs_if(bool differs, Differs how, Difference object) {
  object.how = how;
  return differs ? std::optional(object) : std::nullopt;
}

int run_scripts(sqlite3* model, int64_t format) {
  if (format == file_format) {
    return sqlite3_exec(model, scripts::current, nullptr, nullptr, nullptr);
  }
  int rc = SQLITE_OK;
  for (int64_t step = 0; step < format && rc == SQLITE_OK; ++step) {
    rc = sqlite3_exec(model, scripts::steps[step], nullptr, nullptr, nullptr);
  }
  return rc;
}

// Returns a database in memory with the schema of that format. Close it even after a failure.
sqlite3* open_model(Call& call, int64_t format) {
  if (!call.ok()) {
    return nullptr;
  }
  constexpr int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX;
  sqlite3* model = nullptr;
  int rc = sqlite3_open_v2(":memory:", &model, flags, nullptr);
  if (rc == SQLITE_OK) {
    rc = run_scripts(model, format);
  }
  if (rc != SQLITE_OK) {
    call.pass_on(model, rc);
  }
  return model;
}

}  // namespace

std::string_view OwnObject::text(int column) const {
  const auto* data = reinterpret_cast<const char*>(sqlite3_value_text(columns[column]));
  return {data, data == nullptr ? 0 : static_cast<size_t>(sqlite3_value_bytes(columns[column]))};
}

bool is_virtual_table(const Difference& difference) {
  constexpr std::string_view verb = "CREATE VIRTUAL TABLE";
  return difference.type == "table" && same_name(beginning_of(difference.sql, verb.size()), verb);
}

void put_object(const Difference& difference, TextSink* sink) {
  sink->put(difference.type);
  sink->put(difference.temporary ? " temp." : " ");
  sink->put(shortened_name(difference.name));
  if (difference.type == "trigger" || difference.type == "index") {
    sink->put(" on ");
    sink->put(shortened_name(difference.table));
  }
}

SchemaCheck::~SchemaCheck() {
  for (const OwnObject& object : objects()) {
    std::ranges::for_each(object.columns, sqlite3_value_free);
  }
}

void SchemaCheck::start(Call& call) {
  sqlite3* model = open_model(call, read_stated_format(call));
  take_objects(call, model, "SELECT type, name, tbl_name, sql FROM sqlite_master");
  take_objects(call, model, marker_row);
  sqlite3_close(model);
  begin_phase(call, Phase::of_main,
              "SELECT type, name, tbl_name, sql, rowid FROM main.sqlite_master");
}

// A file that states no possible format is compared with a new one.
int64_t SchemaCheck::read_stated_format(Call& call) {
  rows_.start(call, "SELECT format FROM main.fence_control_v1");
  int64_t format = 0;
  const bool is_stated = rows_.at_row() && read_column(rows_, 0, format);
  return is_stated && is_known_format(format) ? format : file_format;
}

void SchemaCheck::take_objects(Call& call, sqlite3* model, const char* query) {
  if (!call.ok()) {
    return;
  }
  sqlite3_stmt* rows = nullptr;
  int rc = sqlite3_prepare_v2(model, query, -1, &rows, nullptr);
  while (rc == SQLITE_OK && (rc = sqlite3_step(rows)) == SQLITE_ROW &&
         count_ < std::size(expected_)) {
    auto& columns = expected_[count_++].columns;
    for (int column = 0; column < std::ssize(columns); ++column) {
      columns[column] = sqlite3_value_dup(sqlite3_column_value(rows, column));
    }
    rc = std::ranges::count(columns, nullptr) == 0 ? SQLITE_OK : SQLITE_NOMEM;
  }
  sqlite3_finalize(rows);
  call.require_memory(rc == SQLITE_DONE);
}

void SchemaCheck::begin_phase(Call& call, Phase phase, const char* query) {
  rows_.start(call, query);
  if (!rows_.readable()) {
    call.pass_on(sqlite3_extended_errcode(call.db()));
  }
  phase_ = call.ok() ? phase : Phase::done;
}

std::optional<Difference> SchemaCheck::next(Call& call) {
  if (phase_ == Phase::of_main) {
    if (const auto found = next_in_rows(call)) {
      return found;
    }
    if (!installed_) {
      phase_ = Phase::done;
      return std::nullopt;
    }
    begin_phase(call, Phase::of_temp, "SELECT type, name, tbl_name, sql FROM sqlite_temp_master");
  }
  if (phase_ == Phase::of_temp) {
    if (const auto found = next_in_rows(call)) {
      return found;
    }
    phase_ = Phase::missing;
  }
  if (phase_ == Phase::done || !call.ok()) {
    return std::nullopt;
  }
  if (const auto found = next_missing()) {
    return found;
  }
  phase_ = Phase::done;
  return judge_marker();
}

// A row is left only when the next one is asked for, because a difference borrows its texts.
std::optional<Difference> SchemaCheck::next_in_rows(Call& call) {
  std::optional<Difference> found;
  while (!found) {
    if (row_judged_) {
      rows_.advance(call);
    }
    row_judged_ = call.ok() && rows_.at_row();
    if (!row_judged_) {
      break;
    }
    found = phase_ == Phase::of_temp ? judge_temp() : judge_main();
  }
  return found;
}

std::optional<Difference> SchemaCheck::judge_main() {
  const Difference row = object_in(rows_);
  if (is_optional(row.name)) {
    leave_to_application(row.name);
    return std::nullopt;
  }
  OwnObject* expected = find(row.type, row.name);
  if (expected == nullptr) {
    return row.type == "table" || row.type == "view"
               ? differs_if(is_taken_name(row.name), Differs::hides, row)
               : differs_if(is_own_table(row.table), Differs::foreign, row);
  }
  const int64_t rowid = rows_.integer(4);
  if (row.name == "fence") {
    marker_at_ = rowid;
  }
  if (row.type == "trigger") {
    last_trigger_at_ = std::max(last_trigger_at_, rowid);
  }
  installed_ = true;
  expected->met = true;
  expected->same = expected->name() == row.name && expected->table() == row.table &&
                   SqlWords::same(expected->sql(), row.sql);
  return differs_if(!expected->same, Differs::changed, row);
}

std::optional<Difference> SchemaCheck::judge_temp() const {
  Difference row = object_in(rows_);
  row.temporary = true;
  if (row.type == "trigger") {
    return differs_if(is_own_table(row.table), Differs::foreign, row);
  }
  const bool is_own = row.sql == "CREATE VIRTUAL TABLE fence_transaction USING fence_transaction";
  return differs_if(row.type != "index" && !is_own && is_taken_name(row.name), Differs::hides, row);
}

std::optional<Difference> SchemaCheck::next_missing() {
  while (missing_at_ < count_) {
    if (const OwnObject& object = expected_[missing_at_++]; !object.met) {
      return Difference{Differs::missing, false, object.type(), object.name(), object.table(), {}};
    }
  }
  return std::nullopt;
}

std::optional<Difference> SchemaCheck::judge_marker() const {
  if (marker_at_ == 0 || marker_at_ > last_trigger_at_) {
    return std::nullopt;
  }
  return Difference{Differs::misplaced, false, "table", "fence", "fence", {}};
}

OwnObject* SchemaCheck::find(std::string_view type, std::string_view name) {
  for (OwnObject& object : std::span(expected_, count_)) {
    if (object.type() == type && same_name(object.name(), name)) {
      return &object;
    }
  }
  return nullptr;
}

// Whatever has that name in the file, Fence's object is not missing and need not be made again.
void SchemaCheck::leave_to_application(std::string_view name) {
  for (OwnObject& object : std::span(expected_, count_)) {
    if (same_name(object.name(), name)) {
      object.met = true;
      object.same = true;
    }
  }
}

bool SchemaCheck::is_own_table(std::string_view name) const {
  const auto stands_on_it = [&](const OwnObject& object) {
    return same_name(object.table(), name);
  };
  return !is_optional(name) && std::ranges::any_of(objects(), stands_on_it);
}

bool SchemaCheck::is_taken_name(std::string_view name) const {
  return is_among(module_names, name) || is_own_table(name);
}

}  // namespace fence

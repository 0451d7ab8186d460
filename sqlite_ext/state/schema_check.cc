#include "sqlite_ext/state/schema_check.h"

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/state/schema_rows.h"
#include "sqlite_ext/state/sql_words.h"

namespace fence {

namespace {

// Views whose names an application is likely to have a table or a view of already: then it keeps
// that, and does without ours (fence_install makes them IF NOT EXISTS).
bool is_optional(std::string_view name) noexcept {
  for (const char* one : {"executors", "shard_assignments", "delegations", "delegation_waiters"}) {
    if (same_name(name, one)) {
      return true;
    }
  }
  return false;
}

constexpr const char* marker_row =
    "SELECT 'table', 'fence', 'fence', 'CREATE VIRTUAL TABLE fence USING fence'";

std::string_view text_of(sqlite3_value* value) noexcept {
  const auto* text = reinterpret_cast<const char*>(sqlite3_value_text(value));
  return text == nullptr ? std::string_view()
                         : std::string_view(text, static_cast<size_t>(sqlite3_value_bytes(value)));
}

// A row of a schema table; what is not text is empty.
struct SchemaRow {
  std::string_view type;
  std::string_view name;
  std::string_view table;
  std::string_view sql;

  explicit SchemaRow(sqlite3_stmt* row) noexcept {
    read_text(row, 0, &type);
    read_text(row, 1, &name);
    read_text(row, 2, &table);
    read_text(row, 3, &sql);
  }

  Difference differs(Differs how, bool temporary) const noexcept {
    return {how, temporary, type, name, table, sql};
  }
};

}  // namespace

std::string_view OwnObject::text(int column) const noexcept { return text_of(columns[column]); }

bool is_virtual_table(const Difference& difference) noexcept {
  constexpr std::string_view verb = "CREATE VIRTUAL TABLE";
  return difference.type == "table" && same_name(beginning_of(difference.sql, verb.size()), verb);
}

void put_object(const Difference& difference, TextSink* sink) noexcept {
  sink->put(difference.type);
  sink->put(' ');
  sink->put(difference.temporary ? "temp." : "");
  sink->put(shortened_name(difference.name));
  if (difference.type == "trigger" || difference.type == "index") {
    sink->put(" on ");
    sink->put(shortened_name(difference.table));
  }
}

SchemaCheck::~SchemaCheck() {
  for (int i = 0; i < count_; ++i) {
    for (sqlite3_value* column : expected_[i].columns) {
      sqlite3_value_free(column);
    }
  }
}

bool SchemaCheck::take_model(sqlite3* model, Failure* failure) noexcept {
  const char* const queries[] = {"SELECT type, name, tbl_name, sql FROM sqlite_master", marker_row};
  for (const char* query : queries) {
    sqlite3_stmt* rows = nullptr;
    int rc = sqlite3_prepare_v2(model, query, -1, &rows, nullptr);
    while (rc == SQLITE_OK && (rc = sqlite3_step(rows)) == SQLITE_ROW && count_ < most_expected) {
      rc = SQLITE_OK;
      OwnObject& one = expected_[count_++];
      for (int column = 0; column < 4; ++column) {
        one.columns[column] = sqlite3_value_dup(sqlite3_column_value(rows, column));
        rc = one.columns[column] == nullptr ? SQLITE_NOMEM : rc;
      }
    }
    sqlite3_finalize(rows);
    if (rc != SQLITE_DONE) {
      failure->out_of_memory();
      return false;
    }
  }
  return true;
}

namespace {

int make_model(sqlite3* model, int64_t format) noexcept {
  if (format == file_format) {
    return sqlite3_exec(model, scripts::current, nullptr, nullptr, nullptr);
  }
  int rc = SQLITE_OK;
  for (int64_t step = 0; step < format && rc == SQLITE_OK; ++step) {
    rc = sqlite3_exec(model, scripts::steps[step], nullptr, nullptr, nullptr);
  }
  return rc;
}

}  // namespace

// What the file says it is; where that cannot be, a new one.
bool SchemaCheck::read_stated_format(int64_t* format, Failure* failure) noexcept {
  if (!rows_.start(connection_, "SELECT format FROM main.fence_control_v1", {}, failure)) {
    return false;
  }
  if (!rows_.at_row() || !read_integer(rows_.row(), 0, format) || !is_known_format(*format)) {
    *format = file_format;
  }
  return true;
}

bool SchemaCheck::start(Connection* connection, Failure* failure) noexcept {
  connection_ = connection;
  int64_t format = file_format;
  if (!read_stated_format(&format, failure)) {
    return false;
  }
  sqlite3* model = nullptr;
  int rc =
      sqlite3_open_v2(":memory:", &model,
                      SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, nullptr);
  rc = rc == SQLITE_OK ? make_model(model, format) : rc;
  bool taken = false;
  if (rc != SQLITE_OK) {
    failure->pass_on(model, rc);
  } else {
    taken = take_model(model, failure);
  }
  sqlite3_close(model);
  return taken &&
         begin_phase(Phase::of_main,
                     "SELECT type, name, tbl_name, sql, rowid FROM main.sqlite_master", failure);
}

bool SchemaCheck::begin_phase(Phase phase, const char* sql, Failure* failure) noexcept {
  phase_ = phase;
  if (!rows_.start(connection_, sql, {}, failure)) {
    return false;
  }
  if (!rows_.readable()) {
    failure->pass_on(connection_->db, sqlite3_extended_errcode(connection_->db));
  }
  return rows_.readable();
}

VerifyStep SchemaCheck::next(Difference* difference, Failure* failure) noexcept {
  if (phase_ == Phase::of_main) {
    const VerifyStep step = next_row(false, difference, failure);
    if (step != VerifyStep::done) {
      return step;
    }
    if (!installed()) {
      phase_ = Phase::done;
      return VerifyStep::done;
    }
    if (!begin_phase(Phase::of_temp, "SELECT type, name, tbl_name, sql FROM sqlite_temp_master",
                     failure)) {
      return VerifyStep::failed;
    }
  }
  if (phase_ == Phase::of_temp) {
    const VerifyStep step = next_row(true, difference, failure);
    if (step != VerifyStep::done) {
      return step;
    }
    phase_ = Phase::missing;
  }
  if (phase_ == Phase::missing) {
    if (next_missing(difference)) {
      return VerifyStep::found;
    }
    phase_ = Phase::marker;
  }
  const bool found = phase_ == Phase::marker && marker_misplaced(difference);
  phase_ = Phase::done;
  return found ? VerifyStep::found : VerifyStep::done;
}

// A row is left when the next one is asked for: a difference borrows its texts.
VerifyStep SchemaCheck::next_row(bool temporary, Difference* difference,
                                 Failure* failure) noexcept {
  bool found = false;
  while (!found) {
    if (row_taken_ && !rows_.advance(failure)) {
      return VerifyStep::failed;
    }
    row_taken_ = rows_.at_row();
    if (!row_taken_) {
      return VerifyStep::done;
    }
    found = temporary ? judge_temp(difference) : judge_main(difference);
  }
  return VerifyStep::found;
}

OwnObject* SchemaCheck::find(std::string_view type, std::string_view name) noexcept {
  for (int i = 0; i < count_; ++i) {
    if (expected_[i].type() == type && same_name(expected_[i].name(), name)) {
      return &expected_[i];
    }
  }
  return nullptr;
}

// Whatever it is that has the name: neither missing nor to be made anew.
void SchemaCheck::leave_to_application(std::string_view name) noexcept {
  for (int i = 0; i < count_; ++i) {
    if (same_name(expected_[i].name(), name)) {
      expected_[i].met = true;
      expected_[i].same = true;
    }
  }
}

bool SchemaCheck::is_table(std::string_view name) const noexcept {
  if (is_optional(name)) {
    return false;
  }
  for (int i = 0; i < count_; ++i) {
    if (same_name(expected_[i].table(), name)) {
      return true;
    }
  }
  return false;
}

bool SchemaCheck::is_taken_name(std::string_view name) const noexcept {
  for (const char* module : module_names) {
    if (same_name(module, name)) {
      return true;
    }
  }
  return is_table(name);
}

bool SchemaCheck::judge_main(Difference* difference) noexcept {
  const SchemaRow row(rows_.row());
  const int64_t at = sqlite3_column_int64(rows_.row(), 4);
  if (is_optional(row.name)) {
    leave_to_application(row.name);
    return false;
  }
  OwnObject* expected = find(row.type, row.name);
  if (expected != nullptr) {
    met_ += expected->met ? 0 : 1;
    expected->met = true;
    marker_at_ = row.name == "fence" ? at : marker_at_;
    last_trigger_at_ = row.type == "trigger" && at > last_trigger_at_ ? at : last_trigger_at_;
    expected->same = expected->name() == row.name && expected->table() == row.table &&
                     SqlWords::same(expected->sql(), row.sql);
    *difference = row.differs(Differs::changed, false);
    return !expected->same;
  }
  const bool is_relation = row.type == "table" || row.type == "view";
  if (is_relation ? !is_taken_name(row.name) : !is_table(row.table)) {
    return false;
  }
  *difference = row.differs(is_relation ? Differs::hides : Differs::foreign, false);
  return true;
}

bool SchemaCheck::judge_temp(Difference* difference) noexcept {
  const SchemaRow row(rows_.row());
  if (row.type == "trigger") {
    *difference = row.differs(Differs::foreign, true);
    return is_table(row.table);
  }
  const bool own = row.sql == "CREATE VIRTUAL TABLE fence_transaction USING fence_transaction";
  *difference = row.differs(Differs::hides, true);
  return row.type != "index" && !own && is_taken_name(row.name);
}

bool SchemaCheck::next_missing(Difference* difference) noexcept {
  while (missing_at_ < count_) {
    const OwnObject& one = expected_[missing_at_++];
    if (!one.met) {
      *difference = {Differs::missing, false, one.type(), one.name(), one.table(), {}};
      return true;
    }
  }
  return false;
}

bool SchemaCheck::marker_misplaced(Difference* difference) noexcept {
  if (marker_at_ == 0 || marker_at_ > last_trigger_at_) {
    return false;
  }
  *difference = {Differs::misplaced, false, "table", "fence", "fence", {}};
  return true;
}

}  // namespace fence

// SQLite, with the extension that is built into this library.
#include <atomic>
#include <cmath>
#include <map>
#include <thread>

#include "client/src/connection.h"
#include "client/src/process.h"
#include "sqlite_ext/fence_sqlite.h"

namespace fence {
inline namespace client {

namespace {

using Prepared = std::unique_ptr<sqlite3_stmt, decltype(&sqlite3_finalize)>;

constexpr size_t most_prepared = 64;
constexpr int steps_between_checks = 10000;  // of SQLite's virtual machine; well under 1 ms

// The child of a fork() inherits SQLite's belief that it has the locks of files that were open, and
// not the locks: a new connection there could destroy such a file.
class OpenFile {
 public:
  OpenFile() {
    if (count > 0 && opener != getpid()) {
      throw ProgrammingError(
          "SQLite cannot lock files in this process, because it was in use during fork(); hint: "
          "fork before Database::open, or exec after fork");
    }
    opener = getpid();
    ++count;
  }
  OpenFile(const OpenFile&) = delete;
  ~OpenFile() { --count; }

 private:
  static inline std::atomic<int> count = 0;
  static inline std::atomic<pid_t> opener = 0;
};

bool is_rounded(const std::string& text, double real) {
  double parsed = 0;
  std::from_chars(text.data(), text.data() + text.size(), parsed);
  return parsed != real;
}

Value value_of(sqlite3_stmt* statement, int column) {
  const int type = sqlite3_column_type(statement, column);
  if (type == SQLITE_NULL) {
    return {};
  }
  if (type == SQLITE_INTEGER) {
    return sqlite3_column_int64(statement, column);
  }
  const double real = type == SQLITE_FLOAT ? sqlite3_column_double(statement, column) : 0;
  const auto* begin =
      static_cast<const char*>(type == SQLITE_BLOB ? sqlite3_column_blob(statement, column)
                                                   : sqlite3_column_text(statement, column));
  std::string bytes(begin, begin + sqlite3_column_bytes(statement, column));
  // SQLite's own text of a real may have only 15 digits.
  if (type == SQLITE_FLOAT && is_rounded(bytes, real)) {
    return Value(real).text();
  }
  return type == SQLITE_BLOB ? Value::bytes(std::move(bytes)) : Value(std::move(bytes));
}

int bind_value(sqlite3_stmt* statement, int place, const Value& value) {
  const std::string& text = value.text();
  switch (value.type()) {
    case Value::Type::integer:
      return sqlite3_bind_int64(statement, place, value.integer());
    case Value::Type::real:
      if (std::isnan(value.as<double>())) {
        local_error(Code::out_of_range, "SQLite would store a NaN as NULL").raise();
      }
      return sqlite3_bind_double(statement, place, value.as<double>());
    case Value::Type::text:
      return sqlite3_bind_text64(statement, place, text.data(), text.size(), SQLITE_STATIC,
                                 SQLITE_UTF8);
    case Value::Type::bytes:
      return sqlite3_bind_blob64(statement, place, text.data(), text.size(), SQLITE_STATIC);
    case Value::Type::null:
      break;
  }
  return sqlite3_bind_null(statement, place);
}

void rewind_statement(sqlite3_stmt* statement) {
  sqlite3_reset(statement);
  sqlite3_clear_bindings(statement);
}

class Sqlite final : public Connection {
 public:
  Sqlite(const Place& place, const Options& options, Instant deadline) : deadline_(deadline) {
    sqlite3* opened = nullptr;
    const int flags = (place.may_write ? SQLITE_OPEN_READWRITE : SQLITE_OPEN_READONLY) |
                      (options.install && place.may_create ? SQLITE_OPEN_CREATE : 0);
    const int rc =
        sqlite3_open_v2(place.name.c_str(), &opened, flags | SQLITE_OPEN_NOMUTEX, nullptr);
    db_.reset(opened);
    if (rc != SQLITE_OK) {
      const char* hint =
          "; hint: to create the database, run `fence install` or set Options::install";
      connection_error(std::to_string(rc),
                       place.name + ": " + sqlite3_errstr(rc) + (options.install ? "" : hint))
          .raise();
    }
    sqlite3_extended_result_codes(db(), 1);
    sqlite3_busy_handler(db(), wait_for_file, this);
    sqlite3_db_config(db(), SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, nullptr);
    load(options.sqlite_extension);
    // A receipt outlasts a power cut. In journal mode DELETE, FULL is not enough for that.
    execute({"PRAGMA synchronous = EXTRA", {}});
    sqlite3_progress_handler(db(), steps_between_checks, is_overdue, this);
  }

  std::vector<Result> run(const std::vector<Statement>& statements, Effect effect,
                          Instant deadline) override {
    effect_ = effect;
    deadline_ = deadline;
    gave_up_waiting_ = false;
    // After a failure the pool rolls back.
    const bool wrapped = effect == Effect::commits && statements.size() > 1 && !in_transaction();
    if (wrapped) {
      execute({"BEGIN IMMEDIATE", {}});
    }
    std::vector<Result> results;
    results.reserve(statements.size());
    for (const Statement& statement : statements) {
      results.push_back(execute(statement));
    }
    if (wrapped) {
      execute({"COMMIT", {}});
    }
    return results;
  }

  bool is_sound() override { return true; }
  bool in_transaction() const override { return sqlite3_get_autocommit(db()) == 0; }

 private:
  sqlite3* db() const noexcept { return db_.get(); }

  // SQLite's own handler pauses for up to 100 ms, so that busy writers starve a renewal.
  static int wait_for_file(void* self, int /*times*/) noexcept {
    auto* connection = static_cast<Sqlite*>(self);
    connection->deadline_ = connection->shortened(connection->deadline_);
    if (now() >= connection->deadline_) {
      connection->gave_up_waiting_ = true;
      return 0;
    }
    std::this_thread::sleep_for(Duration(1));
    return 1;
  }

  // A call that did not get the lock still reads whether its caller is stale. That is not cut
  // short.
  static int is_overdue(void* self) noexcept {
    auto* connection = static_cast<Sqlite*>(self);
    connection->deadline_ = connection->shortened(connection->deadline_);
    return now() >= connection->deadline_ && !connection->gave_up_waiting_ ? 1 : 0;
  }

  // The built-in copy needs no path. A loadable one lets all programs of a file upgrade together.
  void load(const std::string& extension) {
    char* message = nullptr;
    sqlite3_db_config(db(), SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, extension.empty() ? 0 : 1,
                      nullptr);
    const int rc = extension.empty()
                       ? sqlite3_fence_init(db(), &message, nullptr)
                       : sqlite3_load_extension(db(), extension.c_str(), nullptr, &message);
    const std::unique_ptr<char, decltype(&sqlite3_free)> owned(message, sqlite3_free);
    if ((rc & 0xff) != SQLITE_OK) {
      sqlite_error(rc, message == nullptr ? sqlite3_errstr(rc) : message, false).raise();
    }
  }

  // The interrupt may have come just after the commit.
  [[noreturn]] void time_out() const {
    const std::string why = "the statement timed out and was interrupted";
    if (effect_ == Effect::commits) {
      throw UnknownOutcome("the outcome of the commit is unknown: " + why);
    }
    throw ConnectionError(why);
  }

  void require(bool done) const {
    if (!done && sqlite3_errcode(db()) == SQLITE_INTERRUPT) {
      time_out();
    }
    if (!done) {
      sqlite_error(sqlite3_extended_errcode(db()), sqlite3_errmsg(db()), effect_ == Effect::commits)
          .raise();
    }
  }

  // The first statement of *sql, which is moved behind it; none where there is none.
  Prepared compile(const char** sql) const {
    sqlite3_stmt* statement = nullptr;
    require(sqlite3_prepare_v2(db(), *sql, -1, &statement, sql) == SQLITE_OK);
    return {statement, sqlite3_finalize};
  }

  sqlite3_stmt* prepare(const std::string& sql) {
    if (const auto found = prepared_.find(sql); found != prepared_.end()) {
      return found->second.get();
    }
    const char* rest = sql.c_str();
    Prepared statement = compile(&rest);
    if (!statement || compile(&rest)) {
      throw ProgrammingError("a query must contain exactly one statement");
    }
    if (prepared_.size() >= most_prepared) {
      prepared_.clear();
    }
    return prepared_.emplace(sql, std::move(statement)).first->second.get();
  }

  // To SQLite $2 is a name, numbered by where it first stands.
  void bind(sqlite3_stmt* statement, const Values& values) const {
    bool fits = static_cast<size_t>(sqlite3_bind_parameter_count(statement)) == values.size();
    for (size_t i = 0; fits && i < values.size(); ++i) {
      const int place =
          sqlite3_bind_parameter_index(statement, ("$" + std::to_string(i + 1)).c_str());
      fits = place != 0;
      require(!fits || bind_value(statement, place, values[i]) == SQLITE_OK);
    }
    if (!fits) {
      throw ProgrammingError(
          "the statement's parameters do not match the values passed; hint: use $1, $2, ... with "
          "one number for each value");
    }
  }

  Result execute(const Statement& what) {
    sqlite3_stmt* statement = prepare(what.sql);
    const std::unique_ptr<sqlite3_stmt, decltype(&rewind_statement)> in_use(statement,
                                                                            rewind_statement);
    bind(statement, what.values);
    const int changes_before = sqlite3_total_changes(db());
    Result result;
    int rc = SQLITE_OK;
    while ((rc = sqlite3_step(statement)) == SQLITE_ROW) {
      Values& row = result.rows.emplace_back();
      for (int column = 0; column < sqlite3_column_count(statement); ++column) {
        row.push_back(value_of(statement, column));
      }
      if (what.after_row && !what.after_row(&result.rows)) {
        break;
      }
    }
    require(rc == SQLITE_DONE || rc == SQLITE_ROW);
    // Other statements leave the count of an earlier one, or that of a function which they call.
    if (sqlite3_stmt_readonly(statement) == 0 && sqlite3_total_changes(db()) != changes_before) {
      result.changed = sqlite3_changes(db());
    }
    for (int column = 0; column < sqlite3_column_count(statement); ++column) {
      result.columns.push_back(Value(sqlite3_column_name(statement, column)).text());
    }
    return result;
  }

  OpenFile counted_;
  Effect effect_ = Effect::none;  // of the batch under way
  Instant deadline_;
  bool gave_up_waiting_ = false;
  std::unique_ptr<sqlite3, decltype(&sqlite3_close_v2)> db_{nullptr, sqlite3_close_v2};
  std::map<std::string, Prepared> prepared_;
};

}  // namespace

std::unique_ptr<Connection> connect_sqlite(const Place& place, const Options& options,
                                           Instant deadline) {
  return std::make_unique<Sqlite>(place, options, deadline);
}

}  // namespace client
}  // namespace fence

// The statements that Fence runs on the user's connection, prepared once.
#ifndef FENCE_SQLITE_EXT_STATEMENTS_H
#define FENCE_SQLITE_EXT_STATEMENTS_H

#include "sqlite_ext/base/sqlite.h"

namespace fence {

struct Connection;

enum class Sql : unsigned char {
#define FENCE_STATEMENT(name, text) name,
#include "sqlite_ext/engine/statement_list.h"
#undef FENCE_STATEMENT
  count_,
};

// While it exists, the authorizer knows that Fence itself is at work.
class Armed {
 public:
  explicit Armed(Connection* connection);
  ~Armed() { armed_ = before_; }
  Armed(const Armed&) = delete;
  Armed& operator=(const Armed&) = delete;

 private:
  bool& armed_;
  bool before_;
};

// One use of a cached statement, which is Armed. At its end, the statement is reset and its
// bindings are forgotten. Inside a call, use a Query (query.h), which reports errors.
class Use {
 public:
  Use(Connection* connection, Sql sql) noexcept;
  ~Use();
  Use(const Use&) = delete;
  Use& operator=(const Use&) = delete;

  // False when it could not be prepared; rc() says why.
  bool ready() const noexcept { return statement_ != nullptr; }
  // The extended result code of the last step, or of the preparation.
  int rc() const noexcept { return rc_; }
  sqlite3_stmt* get() const noexcept { return statement_; }

  // Advances; true when there is a row. When there is none, rc() is SQLITE_OK or
  // the error.
  bool step() noexcept;
  // Runs to the end without looking at rows, and returns rc().
  int run() noexcept;
  // Takes the statement out of the cache, for a cursor: several may be open at once.
  sqlite3_stmt* lend(Sql sql) noexcept;

 private:
  Connection* connection_;
  sqlite3_stmt* statement_ = nullptr;
  int rc_ = SQLITE_OK;
  Armed armed_;
};

// Caches a statement that was lent, or else finalizes it. It may be nullptr.
void take_back(Connection* connection, Sql sql, sqlite3_stmt* lent) noexcept;

// Does a running statement pass test(sqlite3_stmt*, const char* sql)? Its text may be nullptr.
template <typename Test>
bool any_running(sqlite3* db, Test test) noexcept {
  for (sqlite3_stmt* one = sqlite3_next_stmt(db, nullptr); one != nullptr;
       one = sqlite3_next_stmt(db, one)) {
    if (sqlite3_stmt_busy(one) != 0 && test(one, sqlite3_sql(one))) {
      return true;
    }
  }
  return false;
}

// Finalizes what is cached. Called when the table that owns the statements goes.
void drop_statements(Connection* connection) noexcept;

// Registers the table that owns the statements: sqlite3_close disconnects it
// before it looks for unfinished statements, so no call to clean up is needed.
int register_statement_owner(Connection* connection) noexcept;

// Raises, for as long as it lives, those limits of sqlite3_limit() that are lower than what
// Fence's statements and triggers need. An application that runs SQL of others sets some of
// them to 10 or less, and without this its own calls of Fence would fail.
class LimitScope {
 public:
  explicit LimitScope(sqlite3* db) noexcept;
  ~LimitScope();
  LimitScope(const LimitScope&) = delete;
  LimitScope& operator=(const LimitScope&) = delete;

 private:
  static constexpr int count = 6;
  sqlite3* db_;
  int before_[count];  // -1: was high enough
};

}  // namespace fence

#endif

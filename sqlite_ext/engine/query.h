// A statement that reads, as a part of a call. After the call's failure, it does not run.
#ifndef FENCE_SQLITE_EXT_QUERY_H
#define FENCE_SQLITE_EXT_QUERY_H

#include <initializer_list>
#include <optional>

#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/call.h"

namespace fence {

// One of the cached statements that read Fence's tables. If it fails, the call's failure explains
// why those cannot be read (see refuse_unreadable).
class Query : public Row {
 public:
  // The parameters are bound from ?1 on. Their bytes must outlive the query.
  Query(Call& call, Sql sql, std::initializer_list<Field> parameters = {})
      : Query(call, sql, parameters, true) {}

  // Advances to a row. It is false at the end, and after a failure.
  bool next();
  // The same, but the call fails if there is no row.
  bool expect_row();
  // Runs the statement to its end.
  void run();

 protected:
  Query(Call& call, Sql sql, std::initializer_list<Field> parameters, bool explains);

 private:
  void fail(int rc);

  Call& call_;
  std::optional<Use> use_;
  bool explains_;
  bool has_ended_ = false;
};

// The same for a PRAGMA, or any other statement whose error is passed on as SQLite reports it.
class PlainQuery : public Query {
 public:
  PlainQuery(Call& call, Sql sql, std::initializer_list<Field> parameters = {})
      : Query(call, sql, parameters, false) {}
};

// Returns the first column of a PlainQuery that always has a row.
int64_t ask_number(Call& call, Sql sql);

// A statement that is prepared for one use, because its text contains a name. It passes its errors
// on, as a PlainQuery does.
class OneOffQuery : public Row {
 public:
  // The format has one %.*Q, %.*w or %.*s, which stands for the name.
  OneOffQuery(Call& call, const char* format, std::string_view name,
              std::initializer_list<Field> parameters = {});
  ~OneOffQuery() { sqlite3_finalize(statement_); }
  OneOffQuery(const OneOffQuery&) = delete;
  OneOffQuery& operator=(const OneOffQuery&) = delete;

  bool next();
  void run();

 private:
  Call& call_;
  bool has_ended_ = false;
};

// Runs a script as Fence's own SQL, unless the call has failed. It passes an error on.
void run_script(Call& call, const char* sql);

// Fails after sqlite3_interrupt, for loops that run no statement. It runs one, because
// sqlite3_is_interrupted needs SQLite 3.41.
inline void check_interrupt(Call& call) { ask_number(call, Sql::nothing); }

// For the condition of such a loop. Returns ok(), and checks for an interrupt at every 1024th turn.
inline bool may_go_on(Call& call, int64_t turn) {
  if (turn % 1024 == 1023) {
    check_interrupt(call);
  }
  return call.ok();
}

}  // namespace fence

#endif

// What every call of Fence does around its own work.
#ifndef FENCE_SQLITE_EXT_FUNCTION_H
#define FENCE_SQLITE_EXT_FUNCTION_H

#include "sqlite_ext/engine/sql_call.h"
#include "sqlite_ext/txn/application_writes.h"

namespace fence {

struct CallRules {
  // Usually a call in a doomed transaction fails with ZF009 at once, whatever else is wrong with
  // it. A call that only looks can answer as it would otherwise.
  bool answers_when_doomed = false;
  // Usually a refusal is evidence of somebody who goes on without being the owner, and is kept for
  // fence_refusals. That does not hold for a call that only asks.
  bool only_asks = false;
};

// Marks a call as under way. The call fails with ZF012 if it comes from inside another one.
class CallScope {
 public:
  explicit CallScope(Call& call, CallRules rules = {});
  ~CallScope();
  CallScope(const CallScope&) = delete;
  CallScope& operator=(const CallScope&) = delete;

 private:
  const Call& call_;
  CallRules rules_;
  bool is_outermost_;
  LimitScope limits_;
  OwnWrites own_writes_;
  sqlite3_int64 last_rowid_;  // Inserting into Fence's tables must not change it.
};

namespace reasons {
extern const Reason nested_call;
}  // namespace reasons

using FunctionBody = void(SqlCall&);
void run_function(SqlCall&& call, FunctionBody* body, CallRules rules);
void run_pure_function(SqlCall&& call, FunctionBody* body);

// Defines a SQL function, whose body has a SqlCall named `call`. The body runs inside a CallScope,
// and the call's failure is raised behind it. Members of CallRules may follow the name:
//   FENCE_FUNCTION(fence_check, .only_asks = true) { … }
#define FENCE_FUNCTION(name, ...)                                          \
  FunctionBody name##_body;                                                \
  void name(sqlite3_context* context, int count, sqlite3_value** values) { \
    run_function({context, count, values}, name##_body, {__VA_ARGS__});    \
  }                                                                        \
  void name##_body(SqlCall& call)

// The same without a CallScope, for a function that may run anywhere, even inside another call.
#define FENCE_PURE_FUNCTION(name)                                          \
  FunctionBody name##_body;                                                \
  void name(sqlite3_context* context, int count, sqlite3_value** values) { \
    run_pure_function({context, count, values}, name##_body);              \
  }                                                                        \
  void name##_body(SqlCall& call)

}  // namespace fence

#endif

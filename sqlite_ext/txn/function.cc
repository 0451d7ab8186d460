#include "sqlite_ext/txn/function.h"

#include "sqlite_ext/txn/transaction.h"

namespace fence {

namespace reasons {
const Reason nested_call = {
    Code::configuration, "cannot call a Fence function from inside another one",
    "do not call Fence from triggers, hooks or functions that run during a Fence call"};
}  // namespace reasons

CallScope::CallScope(Call& call, CallRules rules)
    : call_(call),
      rules_(rules),
      is_outermost_(!call.connection()->in_call),
      limits_(call.db()),
      own_writes_(call.connection()),
      last_rowid_(sqlite3_last_insert_rowid(call.db())) {
  if (!is_outermost_) {
    call.refuse(reasons::nested_call);
    return;
  }
  Connection* connection = call.connection();
  connection->in_call = true;
  connection->writes.begin_call(connection);
  return_synchronous(connection);
  settle_defensive(connection);
  prepare_transaction_table(connection);
  if (!rules.answers_when_doomed) {
    check_not_doomed(call);
  }
}

CallScope::~CallScope() {
  Connection* connection = call_.connection();
  if (!rules_.only_asks && call_.failure().dooms()) {
    connection->evidence.keep(call_.failure().refusal());
  }
  if (is_outermost_) {
    connection->in_call = false;
    sqlite3_set_last_insert_rowid(connection->db, last_rowid_);
  }
}

void run_function(SqlCall&& call, FunctionBody* body, CallRules rules) {
  const CallScope scope(call, rules);
  if (call.ok()) {
    body(call);
  }
  if (!call.ok()) {
    call.failure().raise(call.context());
  }
}

void run_pure_function(SqlCall&& call, FunctionBody* body) {
  body(call);
  if (!call.ok()) {
    call.failure().raise(call.context());
  }
}

}  // namespace fence

#include "sqlite_ext/txn/loan.h"

#include "core/base/layer.h"
#include "sqlite_ext/txn/transaction.h"

namespace fence {

namespace {

const Reason no_savepoint = {Code::configuration,
                             "cannot lend a connection that has no savepoint inside a transaction",
                             "run BEGIN and SAVEPOINT first"};

const Reason ended_while_lent = {
    Code::configuration,
    "this connection refuses every commit, because a transaction ended while it was lent",
    "close the connection; release the savepoint of a loan before COMMIT or ROLLBACK"};

int refuse_commit(void*) { return 1; }

}  // namespace

void Loan::begin(Call& call) {
  call.require(!refuses_commits_, ended_while_lent);
  if (is_open()) {
    return;
  }
  if (sqlite3_get_autocommit(call.db()) == 0) {
    enlist(call);
  }
  if (call.ok()) {
    level_ = call.transaction().level;
    call.require(is_open(), no_savepoint);
  }
}

void Loan::lower_to(int level) {
  if (level < level_) {
    level_ = 0;
  }
}

void Loan::end_transaction(sqlite3* db) {
  if (is_open() && layer(Layer::loan_hook)) {
    sqlite3_commit_hook(db, refuse_commit, nullptr);
    refuses_commits_ = true;
  }
  level_ = 0;
}

}  // namespace fence

#include "sqlite_ext/txn/loan.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

const Reason no_savepoint = {Code::configuration,
                             "cannot lend a connection that has no savepoint inside a transaction",
                             "run BEGIN and SAVEPOINT first"};

const Reason ended_while_lent = {
    Code::configuration,
    "this connection refuses every commit, because a transaction ended while it was lent",
    "close the connection; release the savepoint of a loan before COMMIT or ROLLBACK"};

int refuse_commit(void*) noexcept { return 1; }

}  // namespace

bool Loan::begin(Connection* connection, Failure* failure) noexcept {
  if (refuses_commits_) {
    failure->refuse(ended_while_lent);
    return false;
  }
  if (is_open()) {
    return true;
  }
  if (sqlite3_get_autocommit(connection->db) == 0 && !enlist(connection, failure)) {
    return false;
  }
  level_ = connection->transaction.level;
  if (!is_open()) {
    failure->refuse(no_savepoint);
  }
  return is_open();
}

void Loan::lower_to(int level) noexcept {
  if (level < level_) {
    level_ = 0;
  }
}

void Loan::end_transaction(sqlite3* db) noexcept {
  if (is_open() && layer(Layer::loan_hook)) {
    sqlite3_commit_hook(db, refuse_commit, nullptr);
    refuses_commits_ = true;
  }
  level_ = 0;
}

}  // namespace fence

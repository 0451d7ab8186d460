// fence_config('lent', 1): a client lends its connection to the application for one transaction.
//
// SQLite rolls a transaction back by itself after some errors. An application that catches such an
// error goes on in autocommit, where nothing has asserted its key. Only the commit hook can stop
// those writes. That hook belongs to the application, and SQLite cannot give a replaced one back,
// so Fence takes it only from a connection that the client is about to close.
#ifndef FENCE_SQLITE_EXT_LOAN_H
#define FENCE_SQLITE_EXT_LOAN_H

#include "sqlite_ext/engine/call.h"

namespace fence {

class Loan {
 public:
  // Begins a loan that lasts as long as the innermost open savepoint, unless one is open already.
  // Fails with ZF012 if there is no savepoint, or if the connection refuses commits.
  void begin(Call& call);
  // Ends the loan if its savepoint is not among the `level` that are still open.
  void lower_to(int level);
  // If the loan is open, the connection refuses every later commit.
  void end_transaction(sqlite3* db);

  bool is_open() const { return level_ > 0; }
  bool refuses_commits() const { return refuses_commits_; }

 private:
  int level_ = 0;  // So many savepoints were open when it began.
  bool refuses_commits_ = false;
};

}  // namespace fence

#endif

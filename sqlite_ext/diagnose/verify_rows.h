// The tables whose rows fence_verify judges one by one.
#ifndef FENCE_SQLITE_EXT_VERIFY_ROWS_H
#define FENCE_SQLITE_EXT_VERIFY_ROWS_H

#include <span>

#include "sqlite_ext/diagnose/verify_report.h"
#include "sqlite_ext/engine/walk.h"

namespace fence {

struct TableCheck {
  const char* sql;            // It is for Walk::start.
  const Problem& unreadable;  // This is reported if the rows cannot be read to their end.
  // The seal key is unknown if the control row has none. No seal is looked at then.
  void (*verify)(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report);
};

std::span<const TableCheck> namespace_tables();
std::span<const TableCheck> lease_tables();

// These are spaces, executors and shards. A finding has the space in the place of a namespace, and
// the number of a shard as its idx.
std::span<const TableCheck> shard_tables();

// These are the home, its life, scopes, delegations, waiters and accepted tokens. A finding has the
// scope in the place of a namespace.
std::span<const TableCheck> lock_tables();

// Goes through the rows of several tables, one table after another.
class RowWalk {
 public:
  void start(Call& call, std::span<const TableCheck> tables, const VerifyRange& range = {});
  // Fills the report with the problems of the next row. It is false at the end, and after a
  // failure.
  bool next(Call& call, const Maybe<SealKey>& seal_key, VerifyReport& report);

 private:
  std::span<const TableCheck> tables_;  // The walk is in the first of them.
  VerifyRange range_;
  Walk walk_;
};

}  // namespace fence

#endif

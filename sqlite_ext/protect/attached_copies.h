// Copies of main's file that are attached beside it. Their triggers state the same file, so what
// was asserted in main would open their rows too, although they have other owners.
#ifndef FENCE_SQLITE_EXT_ATTACHED_COPIES_H
#define FENCE_SQLITE_EXT_ATTACHED_COPIES_H

#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/call.h"

namespace fence {

class AttachedCopies {
 public:
  // Whether the current transaction holds the write lock of a copy. BEGIN IMMEDIATE takes them all.
  // Each row asks this, because a file can also be attached inside a transaction.
  bool any_written(Call& call, const SealKey& seal_key);
  // Call this when another transaction begins.
  void forget();

 private:
  // A schema that was looked at while its write lock was held. Until the transaction ends, it can
  // be neither detached nor replaced.
  struct Schema {
    const Schema* next;
    const char* name;
    bool is_copy;
  };

  bool is_written_copy(Call& call, const char* name, const SealKey& seal_key);

  Arena arena_;
  const Schema* judged_ = nullptr;
};

}  // namespace fence

#endif

// Copies of main's file that are attached beside it. Their triggers state the same file, so what
// was asserted in main would open their rows, too: another database, with other owners.
#ifndef FENCE_SQLITE_EXT_ATTACHED_COPIES_H
#define FENCE_SQLITE_EXT_ATTACHED_COPIES_H

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

class AttachedCopies {
 public:
  // Does the current transaction hold the write lock of one of them? BEGIN IMMEDIATE takes all.
  // Asked of each row: files are attached inside a transaction, too. False: failed.
  bool find_written(Connection* connection, const SealKey& seal_key, bool* found,
                    Failure* failure) noexcept;
  // False also where this SQLite cannot tell without a statement.
  static bool none_attached(sqlite3* db) noexcept;
  // Another transaction begins.
  void forget() noexcept;

 private:
  // A schema that was looked at while its write lock was held: until the transaction ends it can
  // be neither detached nor replaced.
  struct Name {
    Name* next;
    const char* text;
    bool copy;
  };

  bool is_copy(Connection* connection, const char* schema, const SealKey& seal_key) noexcept;
  bool judge(Connection* connection, const char* schema, const SealKey& seal_key, bool* copy,
             Failure* failure) noexcept;

  Arena arena_;
  Name* judged_ = nullptr;
};

}  // namespace fence

#endif

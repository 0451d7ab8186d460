// The logs that the current transaction has written to, as it left them: reading a record and
// comparing its seals costs as much as storing an entry. A write here is an append, or the put or
// removal of a value.
//
// Nobody else can change them, since the transaction holds main's write lock. This connection can,
// in many ways, so none of them is followed: all is forgotten at any rollback, and when a row or
// the schema was changed by anything but such a write. The trigger still looks at the stored
// record.
//
// Writes that are transactions of their own hand their logs on from one to the next, in WAL mode,
// as long as nothing else at all is committed to the file.
#ifndef FENCE_SQLITE_EXT_KNOWN_LOGS_H
#define FENCE_SQLITE_EXT_KNOWN_LOGS_H

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "sqlite_ext/state/log_store.h"

namespace fence {

class KnownLogs {
 public:
  KnownLogs() = default;
  ~KnownLogs() { clear(); }
  KnownLogs(const KnownLogs&) = delete;
  KnownLogs& operator=(const KnownLogs&) = delete;

  // A write begins; one that fails must call clear. nullptr: its log has to be read.
  const LogState* find(Connection* connection, const LogName& name) noexcept;
  // It has succeeded. Without room nothing is kept.
  void keep(Connection* connection, const LogName& name, const LogState& log) noexcept;

  // A row of INSERT INTO fenced_append, which SQLite counts as a change when the statement ends.
  void count_virtual() noexcept { ++virtual_rows_; }

  void clear() noexcept;

 private:
  bool take_changes(Connection* connection) noexcept;
  bool follows_own_commit(sqlite3* db) noexcept;
  bool grow() noexcept;

  AssertedKeys places_;  // of each key in logs_
  LogState* logs_ = nullptr;
  size_t capacity_ = 0;
  Maybe<int64_t> schema_;      // its version
  uint32_t commits_ = 0;       // the data version of main, once the last write is committed
  uint32_t changes_ = 0;       // sqlite3_total_changes, were there nothing but those writes
  uint32_t virtual_rows_ = 0;  // not yet in changes_
};

}  // namespace fence

#endif

// The logs that the current transaction has appended to, as it left them: reading a record and
// comparing its seals costs as much as storing an entry.
//
// Nobody else can change them, since the transaction holds main's write lock. This connection can,
// in many ways, so none of them is followed: all is forgotten at any rollback, and when a row or
// the schema was changed by anything but an append. The trigger still looks at the stored record.
//
// Appends that are transactions of their own hand their logs on from one to the next, in WAL mode,
// as long as nothing else at all is committed to the file.
#ifndef FENCE_SQLITE_EXT_KNOWN_LOGS_H
#define FENCE_SQLITE_EXT_KNOWN_LOGS_H

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "sqlite_ext/state/log_store.h"

namespace fence {

// The keys that the current transaction has used, each with its epoch (or another
// number) and the savepoint level at which it was used first. A stack with an index: what a
// ROLLBACK TO undoes is always what was pushed last.

class AssertedKeys {
 public:
  AssertedKeys() = default;
  ~AssertedKeys();
  AssertedKeys(const AssertedKeys&) = delete;
  AssertedKeys& operator=(const AssertedKeys&) = delete;

  // The epoch under which the key was used, or nullptr. Quick for the key that it found last: rows
  // are often changed key by key.
  const int64_t* find(std::string_view ns, std::string_view key) const noexcept;
  // Remembers a key; one that is there stays as it is. False: out of memory.
  bool add(std::string_view ns, std::string_view key, int64_t epoch, int level) noexcept;
  // Remembers a key in any case. Its earlier entry is hidden until this one is forgotten.
  bool push(std::string_view ns, std::string_view key, int64_t epoch, int level) noexcept;
  // Returns the epoch of an entry, counted from the oldest.
  int64_t at(size_t position, LogName* name) const noexcept;

  // The key that was used under the lowest number. False: there is none.
  bool find_lowest(std::string_view* ns, std::string_view* key, int64_t* epoch) const noexcept;

  // ROLLBACK TO: forgets what was used above level.
  void forget_above(int level) noexcept;
  // RELEASE: what was used above level now belongs to it.
  void lower_to(int level) noexcept;
  // Forgets all but those that were used first.
  void shrink_to(size_t size) noexcept;
  void clear() noexcept;

  size_t size() const noexcept { return size_; }

 private:
  struct Entry;

  bool grow() noexcept;
  void pop() noexcept;

  Entry** stack_ = nullptr;    // capacity_ slots, size_ used
  Entry** buckets_ = nullptr;  // capacity_ chains, newest first
  size_t size_ = 0;
  size_t capacity_ = 0;                  // a power of two, or 0
  uint64_t seed_[2];                     // random, with the first entry
  mutable Entry* last_found_ = nullptr;  // one of the entries, or nullptr
};

class KnownLogs {
 public:
  KnownLogs() = default;
  ~KnownLogs() { clear(); }
  KnownLogs(const KnownLogs&) = delete;
  KnownLogs& operator=(const KnownLogs&) = delete;

  // An append begins; one that fails must call clear. nullptr: its log has to be read.
  const LogState* find(Connection* connection, const LogName& name) noexcept;
  // It has succeeded. Without room nothing is kept.
  void keep(Connection* connection, const LogName& name, const LogState& log) noexcept;

  // Fence is about to write rows of its own, for whatever call.
  void count_own(int rows) noexcept { own_rows_ += rows; }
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
  uint32_t commits_ = 0;       // the data version of main, once the last append is committed
  uint32_t changes_ = 0;       // sqlite3_total_changes, were there nothing but appends
  uint64_t own_rows_ = 0;      // since the last find or keep
  uint32_t virtual_rows_ = 0;  // not yet in changes_
};

}  // namespace fence

#endif

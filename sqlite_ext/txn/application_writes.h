// Has the application written rows in the current transaction?
//
// SQLite only counts all changes of a connection, and does not tell when a transaction begins. So
// this counts from the last time that Fence knew the answer to be no, and leaves out Fence's own
// changes. It errs towards yes if the application commits a write and takes the write lock again
// without a call of Fence in between. SQLite does not count by table, so the rows of a temporary
// table can count too.
#ifndef FENCE_SQLITE_EXT_APPLICATION_WRITES_H
#define FENCE_SQLITE_EXT_APPLICATION_WRITES_H

#include <cstdint>

namespace fence {

struct Connection;

class ApplicationWrites {
 public:
  // The answer as of the start of Fence's current work, which lasts while an OwnWrites exists.
  bool any() const noexcept { return counted_ || in_statement_; }

  // A call of Fence begins.
  void begin_call(Connection* connection) noexcept;
  // A row of INSERT INTO fenced_append, which SQLite counts when the statement has succeeded.
  void count_virtual() noexcept;

  // Reads SQLite's count. Call it before a savepoint is opened or rolled back.
  void update(Connection* connection) noexcept;
  void lower_to(int level) noexcept { level_ = level_ < level ? level_ : level; }
  void forget_above(int level) noexcept;
  void end_transaction(bool rolled_back) noexcept;

 private:
  friend class OwnWrites;

  uint32_t total_ = 0;         // sqlite3_total_changes when it was read last
  uint32_t virtual_rows_ = 0;  // not yet in total_
  int level_ = 0;              // the savepoints that were open at the first write
  bool counted_ = false;
  bool in_statement_ = false;  // the transaction is one statement, which is counted too late
  bool paused_ = false;
};

// While it exists, the connection's changes are Fence's.
class OwnWrites {
 public:
  explicit OwnWrites(Connection* connection) noexcept;
  ~OwnWrites();
  OwnWrites(const OwnWrites&) = delete;
  OwnWrites& operator=(const OwnWrites&) = delete;

 private:
  Connection* connection_;
  bool outer_paused_;
};

}  // namespace fence

#endif

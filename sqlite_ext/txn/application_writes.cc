#include "sqlite_ext/txn/application_writes.h"

#include "sqlite_ext/txn/transaction.h"

namespace fence {

namespace {

uint32_t total_changes(const Connection& connection) noexcept {
  return static_cast<uint32_t>(sqlite3_total_changes(connection.db));
}

// Does the transaction have the write lock of a database other than temp?
bool may_have_written(sqlite3* db) noexcept {
  return sqlite3_txn_state(db, nullptr) == SQLITE_TXN_WRITE &&
         (sqlite3_txn_state(db, "main") == SQLITE_TXN_WRITE || !none_attached(db));
}

}  // namespace

void ApplicationWrites::begin_call(Connection* connection) noexcept {
  sqlite3* db = connection->db;
  if (sqlite3_get_autocommit(db) == 0) {
    counted_ = counted_ && may_have_written(db);
    in_statement_ = false;
  } else if (!connection->transaction.enlisted()) {
    end_transaction(true);
    in_statement_ = may_have_written(db);
  }
}

void ApplicationWrites::count_virtual() noexcept {
  ++virtual_rows_;
  in_statement_ = false;
}

void ApplicationWrites::update(Connection* connection) noexcept {
  if (paused_) {
    return;
  }
  const uint32_t added = total_changes(*connection) - total_;
  if (added == 0) {
    return;
  }
  if (added != virtual_rows_ && !counted_) {
    counted_ = true;
    level_ = connection->transaction.level;
  }
  total_ += added;
  virtual_rows_ = 0;
}

void ApplicationWrites::forget_above(int level) noexcept {
  counted_ = counted_ && level_ <= level;
  // SQLite also rolls back a statement of Fence that it must prepare again after a change of the
  // schema. The earlier rows of the caller's INSERT stay, and will still be counted.
  virtual_rows_ = paused_ ? virtual_rows_ : 0;
}

// In autocommit, SQLite counts the rows of a statement after its commit.
void ApplicationWrites::end_transaction(bool rolled_back) noexcept {
  counted_ = false;
  in_statement_ = false;
  virtual_rows_ = rolled_back ? 0 : virtual_rows_;
}

OwnWrites::OwnWrites(Connection* connection) noexcept
    : connection_(connection), outer_paused_(connection->writes.paused_) {
  connection->writes.update(connection);
  connection->writes.paused_ = true;
}

OwnWrites::~OwnWrites() {
  connection_->writes.total_ = total_changes(*connection_);
  connection_->writes.paused_ = outer_paused_;
}

}  // namespace fence

// The statements that Fence runs on the user's connection, prepared once.
#ifndef FENCE_SQLITE_EXT_STATEMENTS_H
#define FENCE_SQLITE_EXT_STATEMENTS_H

#include "sqlite_ext/base/sqlite.h"
#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

enum class Sql : unsigned char {
  begin,
  begin_deferred,
  commit,
  rollback,
  lock,       // takes main's write lock and changes nothing
  any_write,  // would write, and changes nothing
  enlist,     // puts the TEMP table into the transaction, and opens a statement in
              // it, which tells the table how many savepoints are open
  enlist_main,
  journal_mode,
  encoding,
  synchronous,
  installed,      // the names of Fence's tables in main
  marker_stands,  // is the marker there, and behind Fence's triggers?
  format,
  read_namespace,  // control row and rule of a namespace
  read_record,     // the same, and record and newest entry of a key
  read_claimed,    // the same, and whether the key has a lease or a kept release
  read_place,      // the entry at one idx
  read_value,
  entry_range,    // first, last and number of the entries of a key
  entries,        // the entries of a key
  trimmed_seals,  // the seals of its entries up to an idx
  idxs,           // their idx
  value_names,    // the names of its values
  purgeable,      // the keys of a namespace deleted before a time, so many at most
  insert_entry,
  insert_entries,  // entry_group of them
  delete_entry,
  insert_record,
  update_record,
  delete_record,
  insert_value,
  update_value,
  delete_value,
  insert_namespace,
  update_namespace,
  insert_control,
  read_control,
  update_control,
  read_setting,
  insert_setting,
  update_setting,
  protections,
  insert_protection,
  update_protection,
  delete_protection,
  read_table_settings,
  insert_table_settings,
  update_table_settings,
  delete_table_settings,
  read_space,
  insert_space,
  update_space,
  read_shard,
  shards,      // all of a space
  own_shards,  // those of an executor
  insert_shard,
  update_shard,
  read_executor,
  executors,  // of a space
  insert_executor,
  update_executor,
  delete_executor,
  epochs,     // the keys of a namespace with the epochs of their records
  read_home,  // control row, home and life
  insert_home,
  update_home,
  insert_life,
  update_life,
  read_scope,
  external_scopes,
  insert_scope,
  update_scope,
  read_delegation,
  more_delegations,        // are there more than so many rows?
  count_live_delegations,  // of a life, that had not lapsed at a time
  count_of_holder,         // likewise, his
  longest_of_scope,        // the last deadline of a scope in a life
  delegations_of_holder,   // not released, in the order of their names
  delegations_of_life,     // likewise, of all holders
  oldest_delegations,      // that lapsed before a time, so many at most
  insert_delegation,
  update_delegation,
  release_delegation,
  delete_delegation,
  waiters,           // of a key, in their order
  waiters_of_scope,  // their numbers and keys; if it is NULL, all, and those for leases too
  insert_waiter,
  update_waiter,
  delete_waiter,
  read_token_floor,
  insert_token_floor,
  update_token_floor,
  read_receipt,
  oldest_receipt,
  insert_receipt,
  update_receipt,
  delete_receipt,
  read_lease,
  insert_lease,
  update_lease,
  delete_lease,
  read_handover,
  released_keys,  // of a namespace, before a time, without values
  insert_handover,
  update_handover,
  delete_handover,
  kept_release,  // the row of a key's history that waits for a successor
  history,       // the rows of a key, newest first
  insert_history,
  update_history,
  delete_history,
  insert_campaign,
  delete_campaign,
  expired_waiter,   // one of a scope
  read_entries,     // the rows of oplog_read,
  list_keys,        // oplog_keys,
  list_utf16_keys,  // the same in a file of UTF-16,
  pending,          // and delegation_pending
  nothing,
  locking_mode,
  user_version,
  data_version,
  wal_autocheckpoint,
  schema_version,
  temp_schema_version,
  read_uncommitted,
  database_list,
  count_,
};

// A prepared statement that is reset, and its bindings forgotten, at the end of
// the scope. While it exists the authorizer knows that Fence itself is at work.
class Use {
 public:
  Use(Connection* connection, Sql sql) noexcept;
  ~Use();
  Use(const Use&) = delete;
  Use& operator=(const Use&) = delete;

  // False when it could not be prepared; rc() says why.
  bool ready() const noexcept { return statement_ != nullptr; }
  // The extended result code of the last step, or of the preparation.
  int rc() const noexcept { return rc_; }
  sqlite3_stmt* get() const noexcept { return statement_; }

  // Advances; true when there is a row. When there is none, rc() is SQLITE_OK or
  // the error.
  bool step() noexcept;
  // Runs to the end without looking at rows; true when it got there.
  bool run() noexcept;
  // Takes the statement out of the cache, for a cursor: several may be open at once.
  sqlite3_stmt* lend(Sql sql) noexcept;

 private:
  Connection* connection_;
  sqlite3_stmt* statement_ = nullptr;
  int rc_ = SQLITE_OK;
  bool outer_armed_;
};

// Caches a statement that was lent, or else finalizes it. It may be nullptr.
void take_back(Connection* connection, Sql sql, sqlite3_stmt* lent) noexcept;

// Fails after sqlite3_interrupt, for loops that run no statement. It runs one, because
// sqlite3_is_interrupted needs SQLite 3.41.
bool check_interrupt(Connection* connection, Failure* failure) noexcept;
// The same at every 1024th turn of a loop.
inline bool check_interrupt(Connection* connection, int64_t turn, Failure* failure) noexcept {
  return turn % 1024 != 1023 || check_interrupt(connection, failure);
}

// Finalizes what is cached. Called when the table that owns the statements goes.
void drop_statements(Connection* connection) noexcept;

// Registers the table that owns the statements: sqlite3_close disconnects it
// before it looks for unfinished statements, so no call to clean up is needed.
int register_statement_owner(Connection* connection) noexcept;

// Room for Fence's own statements on a connection whose limits are low.

// Raises, for as long as it lives, those limits of sqlite3_limit() that are lower than what
// Fence's statements and triggers need. An application that runs SQL of others sets some of
// them to 10 or less, and without this its own calls of Fence would fail.
class LimitScope {
 public:
  explicit LimitScope(sqlite3* db) noexcept;
  ~LimitScope();
  LimitScope(const LimitScope&) = delete;
  LimitScope& operator=(const LimitScope&) = delete;

 private:
  static constexpr int count = 6;
  sqlite3* db_;
  int before_[count];  // -1: was high enough
};

}  // namespace fence

#endif

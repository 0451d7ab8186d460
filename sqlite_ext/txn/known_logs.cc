#include "sqlite_ext/txn/known_logs.h"

#include "core/base/layer.h"
#include "sqlite_ext/txn/transaction.h"

namespace fence {

namespace {

// Some 2 MB. Further logs are read for each write.
constexpr size_t most_logs = 4096;

Maybe<int64_t> schema_version(Connection* connection) noexcept {
  Maybe<int64_t> version;
  Use use(connection, Sql::schema_version);
  if (use.step()) {
    version = sqlite3_column_int64(use.get(), 0);
  }
  return version;
}

// Fence hears how a transaction ends where it is enlisted, or has begun it. The data version of a
// database that was deserialized begins anew, but such a one has no WAL.
bool can_follow(Connection* connection) noexcept {
  return connection->transaction.enlisted() ||
         (connection->own_transaction && connection->storage.in_wal());
}

}  // namespace

// The data version rises by one with a commit of this connection, and further with those of others.
bool KnownLogs::follows_own_commit(sqlite3* db) noexcept {
  unsigned version = 0;
  const bool follows =
      sqlite3_file_control(db, nullptr, SQLITE_FCNTL_DATA_VERSION, &version) == SQLITE_OK &&
      version == commits_;
  commits_ = version + 1;
  return follows;
}

// Has anything but those writes changed something? Counts from here on.
bool KnownLogs::take_changes(Connection* connection) noexcept {
  const auto changes = static_cast<uint32_t>(sqlite3_total_changes(connection->db));
  // Between writes in autocommit, a change of the schema is a commit: see follows_own_commit.
  const bool asks = connection->transaction.enlisted();
  const Maybe<int64_t> schema = asks ? schema_version(connection) : Maybe<int64_t>();
  bool changed = connection->own_rows > 0 ||
                 (asks && (!schema.known || !schema_.known || schema.value != schema_.value));
  if (changes != changes_) {
    changed |= changes != changes_ + virtual_rows_;
    virtual_rows_ = 0;
  }
  schema_ = schema;
  changes_ = changes;
  connection->own_rows = 0;
  return changed;
}

const LogState* KnownLogs::find(Connection* connection, const LogName& name) noexcept {
  if (!can_follow(connection)) {
    clear();
    return nullptr;
  }
  const bool overtaken = !connection->transaction.enlisted() && !follows_own_commit(connection->db);
  const bool changed = take_changes(connection);
  if ((overtaken && layer(Layer::logs_overtaken)) || (changed && layer(Layer::logs_changed))) {
    places_.shrink_to(0);
  }
  const int64_t* place = places_.find(name.ns, name.key);
  return place == nullptr ? nullptr : &logs_[*place];
}

void KnownLogs::keep(Connection* connection, const LogName& name, const LogState& log) noexcept {
  if (!can_follow(connection)) {
    return;
  }
  // Whether a commit of nothing moves the data version is not promised.
  if (connection->own_rows == 0 && !connection->transaction.enlisted()) {
    clear();
    return;
  }
  // Not asked of SQLite: what a foreign trigger has changed meanwhile must stand out.
  changes_ += static_cast<uint32_t>(connection->own_rows);
  connection->own_rows = 0;
  const size_t next = places_.size();
  if (const int64_t* place = places_.find(name.ns, name.key)) {
    logs_[*place] = log;
  } else if ((next < capacity_ || grow()) &&
             places_.add(name.ns, name.key, static_cast<int64_t>(next), 0)) {
    logs_[next] = log;
  }
}

bool KnownLogs::grow() noexcept {
  const size_t capacity = capacity_ == 0 ? 2 : 2 * capacity_;
  void* grown = capacity > most_logs ? nullptr : sqlite3_realloc64(logs_, capacity * sizeof *logs_);
  if (grown != nullptr) {
    logs_ = static_cast<LogState*>(grown);
    capacity_ = capacity;
  }
  return grown != nullptr;
}

void KnownLogs::clear() noexcept {
  places_.clear();
  sqlite3_free(logs_);
  logs_ = nullptr;
  capacity_ = 0;
  schema_ = Maybe<int64_t>();
  virtual_rows_ = 0;
}

}  // namespace fence

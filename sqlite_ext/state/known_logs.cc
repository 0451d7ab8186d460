#include "sqlite_ext/state/known_logs.h"

#include <algorithm>
#include <cstring>

#include "core/base/layer.h"
#include "core/hash/siphash.h"
#include "sqlite_ext/base/sqlite.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

// The bytes of namespace and key follow the struct.
struct AssertedKeys::Entry {
  Entry* next;
  uint64_t hash;
  int64_t epoch;
  int level;
  uint32_t ns_size;
  uint32_t key_size;

  char* bytes() noexcept { return reinterpret_cast<char*>(this + 1); }

  bool is(std::string_view ns, std::string_view key) noexcept {
    return ns == std::string_view(bytes(), ns_size) &&
           key == std::string_view(bytes() + ns_size, key_size);
  }
};

AssertedKeys::~AssertedKeys() { clear(); }

const int64_t* AssertedKeys::find(std::string_view ns, std::string_view key) const noexcept {
  if (size_ == 0) {
    return nullptr;
  }
  if (last_found_ != nullptr && last_found_->is(ns, key)) {
    return &last_found_->epoch;
  }
  const uint64_t hash = hash_for_table(seed_, ns, key);
  for (Entry* entry = buckets_[hash & (capacity_ - 1)]; entry != nullptr; entry = entry->next) {
    if (entry->hash == hash && entry->is(ns, key)) {
      last_found_ = entry;
      return &entry->epoch;
    }
  }
  return nullptr;
}

bool AssertedKeys::add(std::string_view ns, std::string_view key, int64_t epoch,
                       int level) noexcept {
  return find(ns, key) != nullptr || push(ns, key, epoch, level);
}

int64_t AssertedKeys::at(size_t position, LogName* name) const noexcept {
  Entry* entry = stack_[position];
  *name = {{entry->bytes(), entry->ns_size}, {entry->bytes() + entry->ns_size, entry->key_size}};
  return entry->epoch;
}

bool AssertedKeys::push(std::string_view ns, std::string_view key, int64_t epoch,
                        int level) noexcept {
  last_found_ = nullptr;  // it may be the entry that is hidden now
  if (size_ == capacity_ && !grow()) {
    return false;
  }
  auto* entry = static_cast<Entry*>(sqlite3_malloc64(sizeof(Entry) + ns.size() + key.size()));
  if (entry == nullptr) {
    return false;
  }
  const uint64_t hash = hash_for_table(seed_, ns, key);
  *entry = {buckets_[hash & (capacity_ - 1)], hash, epoch, level, static_cast<uint32_t>(ns.size()),
            static_cast<uint32_t>(key.size())};
  // An empty name may be a null pointer, which memcpy does not allow.
  std::copy(key.begin(), key.end(), std::copy(ns.begin(), ns.end(), entry->bytes()));
  buckets_[hash & (capacity_ - 1)] = entry;
  stack_[size_++] = entry;
  return true;
}

bool AssertedKeys::find_lowest(std::string_view* ns, std::string_view* key,
                               int64_t* epoch) const noexcept {
  Entry* lowest = nullptr;
  for (size_t i = 0; i < size_; ++i) {
    lowest = lowest == nullptr || stack_[i]->epoch < lowest->epoch ? stack_[i] : lowest;
  }
  if (lowest == nullptr) {
    return false;
  }
  *ns = {lowest->bytes(), lowest->ns_size};
  *key = {lowest->bytes() + lowest->ns_size, lowest->key_size};
  *epoch = lowest->epoch;
  return true;
}

void AssertedKeys::forget_above(int level) noexcept {
  while (size_ > 0 && stack_[size_ - 1]->level > level) {
    pop();
  }
}

void AssertedKeys::lower_to(int level) noexcept {
  for (size_t i = size_; i > 0 && stack_[i - 1]->level > level; --i) {
    stack_[i - 1]->level = level;
  }
}

void AssertedKeys::shrink_to(size_t size) noexcept {
  while (size_ > size) {
    pop();
  }
}

void AssertedKeys::clear() noexcept {
  shrink_to(0);
  sqlite3_free(stack_);
  sqlite3_free(buckets_);
  stack_ = nullptr;
  buckets_ = nullptr;
  capacity_ = 0;
}

bool AssertedKeys::grow() noexcept {
  if (capacity_ == 0) {
    sqlite3_randomness(sizeof seed_, seed_);
  }
  const size_t capacity = capacity_ == 0 ? 16 : capacity_ * 2;
  const auto allocate = [&] {
    return static_cast<Entry**>(sqlite3_malloc64(capacity * sizeof(Entry*)));
  };
  Entry** stack = allocate();
  Entry** buckets = allocate();
  if (stack == nullptr || buckets == nullptr) {
    sqlite3_free(stack);
    sqlite3_free(buckets);
    return false;
  }
  std::memset(buckets, 0, capacity * sizeof(Entry*));
  // In the order of the stack, so that each chain begins with its newest entry.
  for (size_t i = 0; i < size_; ++i) {
    Entry* entry = stack_[i];
    stack[i] = entry;
    entry->next = buckets[entry->hash & (capacity - 1)];
    buckets[entry->hash & (capacity - 1)] = entry;
  }
  sqlite3_free(stack_);
  sqlite3_free(buckets_);
  stack_ = stack;
  buckets_ = buckets;
  capacity_ = capacity;
  return true;
}

void AssertedKeys::pop() noexcept {
  Entry* entry = stack_[--size_];
  last_found_ = nullptr;  // it may have been this one
  buckets_[entry->hash & (capacity_ - 1)] = entry->next;
  sqlite3_free(entry);
}

namespace {

// Some 2 MB. Further logs are read for each append.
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

// Has anything but appends changed something? Counts from here on.
bool KnownLogs::take_changes(Connection* connection) noexcept {
  const auto changes = static_cast<uint32_t>(sqlite3_total_changes(connection->db));
  // Between appends in autocommit, a change of the schema is a commit: see follows_own_commit.
  const bool asks = connection->transaction.enlisted();
  const Maybe<int64_t> schema = asks ? schema_version(connection) : Maybe<int64_t>();
  bool changed =
      own_rows_ > 0 || (asks && (!schema.known || !schema_.known || schema.value != schema_.value));
  if (changes != changes_) {
    changed |= changes != changes_ + virtual_rows_;
    virtual_rows_ = 0;
  }
  schema_ = schema;
  changes_ = changes;
  own_rows_ = 0;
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
  if (own_rows_ == 0 && !connection->transaction.enlisted()) {
    clear();
    return;
  }
  // Not asked of SQLite: what a foreign trigger has changed meanwhile must stand out.
  changes_ += static_cast<uint32_t>(own_rows_);
  own_rows_ = 0;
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

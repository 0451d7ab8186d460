#include "sqlite_ext/engine/asserted_keys.h"

#include <algorithm>
#include <cstring>

#include "core/hash/siphash.h"
#include "sqlite_ext/engine/call.h"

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

}  // namespace fence

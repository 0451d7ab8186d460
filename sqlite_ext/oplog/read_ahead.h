// Small entries that oplog_read has read ahead. Its statement passes each row to a function in the
// WHERE clause, and returns only those that are not kept. That saves a sqlite3_step for each row,
// and a lock of the connection's mutex for each column.
#ifndef FENCE_SQLITE_EXT_READ_AHEAD_H
#define FENCE_SQLITE_EXT_READ_AHEAD_H

#include <cstdint>
#include <cstring>

#include "sqlite_ext/base/sqlite.h"

namespace fence {

class ReadAhead {
 public:
  static constexpr int most_bytes = 16384;
  static constexpr const char* pointer_type = "ahead";

  struct Entry {
    int64_t idx;
    int64_t epoch;
    const char* payload;
    int size;
  };

  // fence_read_ahead_v1(this, idx, epoch, payload): NULL unless the entry is kept.
  static void keep(sqlite3_context* context, int, sqlite3_value** values) noexcept {
    auto* self = static_cast<ReadAhead*>(sqlite3_value_pointer(values[0], pointer_type));
    if (self == nullptr || self->count_ == self->wanted_ ||
        sqlite3_value_type(values[1]) != SQLITE_INTEGER ||
        sqlite3_value_type(values[2]) != SQLITE_INTEGER ||
        sqlite3_value_type(values[3]) != SQLITE_BLOB) {
      return;
    }
    const void* payload = sqlite3_value_blob(values[3]);
    const int size = sqlite3_value_bytes(values[3]);
    if (payload == nullptr || size > most_bytes - self->used_) {
      return;
    }
    char* copy = self->bytes_ + self->used_;
    std::memcpy(copy, payload, static_cast<size_t>(size));
    self->used_ += size;
    self->entries_[self->count_++] = {sqlite3_value_int64(values[1]),
                                      sqlite3_value_int64(values[2]), copy, size};
    sqlite3_result_int(context, 1);
  }

  // Forgets all entries, and keeps at most `wanted` from now on.
  void restart(int64_t wanted) noexcept {
    wanted_ = wanted < most_entries ? static_cast<int>(wanted) : most_entries;
    at_ = count_ = used_ = 0;
  }
  // The current entry, or nullptr once all have been passed.
  const Entry* current() const noexcept { return at_ < count_ ? &entries_[at_] : nullptr; }
  void advance() noexcept { ++at_; }

 private:
  static constexpr int most_entries = 64;

  int wanted_ = 0;
  int count_ = 0;
  int at_ = 0;
  int used_ = 0;
  Entry entries_[most_entries];
  char bytes_[most_bytes];
};

}  // namespace fence

#endif

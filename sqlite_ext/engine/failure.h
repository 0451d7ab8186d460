// Why a call of the shim failed: one of Fence's refusals, or an error of SQLite
// that passes through with its own code and text.
#ifndef FENCE_SQLITE_EXT_FAILURE_H
#define FENCE_SQLITE_EXT_FAILURE_H

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "core/base/refusal.h"
#include "sqlite_ext/base/sqlite.h"

namespace fence {

class Failure {
 public:
  // Writes nothing into the long message: each row of a protected table makes one of these.
  Failure() noexcept { message_[0] = '\0'; }
  Failure(const Failure&) = delete;
  // It copies only the part of the long message that is used.
  Failure& operator=(const Failure& other) noexcept;

  // A refusal. Its names must live as long as this object.
  void refuse(const Refusal& refusal) noexcept;
  void refuse(const Reason& reason, int64_t number = 0) noexcept;
  // ZF009: the transaction was doomed by first.
  void refuse_doomed(const Refusal& first) noexcept;
  // The error that db has just reported under the result code rc.
  void pass_on(sqlite3* db, int rc) noexcept;
  void out_of_memory() noexcept;

  // Adds the names of the call to a refusal that was made without them.
  void name_key(std::string_view ns, std::string_view key) noexcept;

  bool failed() const noexcept { return rc_ != SQLITE_OK; }
  bool is_busy() const noexcept {
    return (rc_ & 0xff) == SQLITE_BUSY || rc_ == SQLITE_LOCKED_SHAREDCACHE;
  }
  const Refusal& refusal() const noexcept { return refusal_; }
  bool dooms() const noexcept { return refusal_.dooms(); }
  // Of the refusal, ZF009 included; none where it is an error of SQLite.
  Code code() const noexcept { return code_; }
  // The extended result code.
  int rc() const noexcept { return rc_; }
  // The whole text, NUL-terminated.
  const char* message() const noexcept { return message_; }

  // Ends a SQL function of Fence with this failure, and counts it.
  void raise(sqlite3_context* context) const noexcept;
  // The same for a method of one of Fence's virtual tables; returns what it must return.
  int raise(sqlite3_vtab* table) const noexcept;

 private:
  int rc_ = SQLITE_OK;
  Code code_ = Code::none;
  Refusal refusal_;
  char message_[message_capacity];
};

// What this connection was refused: the newest refusals, and how often each code came. It
// lives in memory, so it stays when the refused transaction is rolled back.

// One refused claim or write; its names lie behind it in the same memory.
// Each is allocated separately, so that one refusal does not reserve memory for a full ring.
struct KeptEvidence {
  int64_t number = 0;
  int64_t at = 0;  // milliseconds since 1970
  Code code = Code::none;
  Maybe<int64_t> asserted_epoch;
  Maybe<int64_t> stored_epoch;
  Maybe<WriterHash> asserted_writer;
  Maybe<WriterHash> stored_writer;
  unsigned char namespace_size = 0;  // 0: none
  uint16_t key_size = 0;

  std::string_view ns() const noexcept;
  std::string_view key() const noexcept;
};

class Evidence {
 public:
  static constexpr int most_kept = 512;
  // ZF005 has places of its own, so that a careless program cannot push out the other refusals.
  static constexpr int most_unasserted = 128;
  static constexpr int code_count = static_cast<int>(Code::lease_not_found) + 1;

  Evidence() = default;
  ~Evidence();
  Evidence(const Evidence&) = delete;
  Evidence& operator=(const Evidence&) = delete;

  // An error that goes out to the application.
  void count(Code code) noexcept { ++counts_[static_cast<size_t>(code)]; }
  int64_t counted(Code code) const noexcept { return counts_[static_cast<size_t>(code)]; }

  // Where there is no memory it is left out: that must not become another error.
  void keep(const Refusal& refusal) noexcept;

  // Refusals are numbered from 0. Returns the first from this number on that is kept, or end().
  int64_t first_from(int64_t number) const noexcept;
  int64_t end() const noexcept { return end_; }
  // nullptr: it gave way to a newer one.
  const KeptEvidence* find(int64_t number) const noexcept;

 private:
  KeptEvidence** place_of(int64_t number) const noexcept;

  KeptEvidence** kept_ = nullptr;  // in order; has all its places once there was a refusal
  int size_ = 0;
  int unasserted_ = 0;
  int64_t end_ = 0;
  int64_t counts_[code_count] = {};
};

}  // namespace fence

#endif

// One call of Fence: its connection, its memory, and its first failure.
//
// A failure stays. After it, no statement runs, readers return empty values, and no result is set.
// So a function returns its value and its caller goes on without a test. But code does run on:
//   - A loop, and a change to the connection's own state or caches, must test ok().
//   - A rule may see an empty value, so it must not divide by one or index with one.
#ifndef FENCE_SQLITE_EXT_CALL_H
#define FENCE_SQLITE_EXT_CALL_H

#include <span>
#include <utility>

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/failure.h"

namespace fence {

// The names of an ownership record. They are borrowed, usually from the arguments of a call.
struct LogName {
  std::string_view ns;
  std::string_view key;
};

class Call {
 public:
  explicit Call(Connection* connection) : connection_(connection) {}
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  Connection* connection() const { return connection_; }
  sqlite3* db() const { return connection_->db; }
  Transaction& transaction() const { return connection_->transaction; }

  bool ok() const { return !failure_.failed(); }
  const Failure& failure() const { return failure_; }

  // Each of these does nothing if the call has failed before. The message is written at once, but
  // the refusal's namespace and key must last until the call ends.
  void refuse(Refusal refusal);
  void refuse(const Reason& reason, int64_t number = 0);
  // Takes a verdict of core/, where null means that the rule is met.
  void check(const Reason* verdict, int64_t number = 0) {
    if (verdict != nullptr) {
      refuse(*verdict, number);
    }
  }
  void require(bool holds, const Reason& reason, int64_t number = 0) {
    check(holds ? nullptr : &reason, number);
  }
  // Fails with ZF009, for a transaction that was doomed by `first`.
  void refuse_doomed(const Refusal& first);
  // Fails with the error that the connection, or another database, has just reported as `rc`.
  void pass_on(int rc) { pass_on(db(), rc); }
  void pass_on(sqlite3* reporter, int rc);
  void require_memory(bool has_memory);
  // Fails as the attempt has failed, if it has.
  void adopt(const Call& attempt);

  // These two change a failure that is there.
  void replace_failure(const Call& attempt) { failure_ = attempt.failure_; }
  void rename_refusal(const LogName& name) { failure_.name_key(name.ns, name.key); }

  // Returns zeroed memory that lasts until the call ends. It is empty after a failure.
  template <typename T>
  std::span<T> make(size_t count) {
    T* items = ok() ? memory().make<T>(count) : nullptr;
    require_memory(items != nullptr);
    return {items, items == nullptr ? 0 : count};
  }
  // Returns a copy in that memory, with a NUL behind it. It is "" after a failure.
  const char* copy(std::string_view text);
  // The same for a result of sqlite3_mprintf, which it frees.
  const char* keep(char* text);
  // Returns room for the text of a key that was given as a number.
  KeyDigits& new_key_digits();
  Arena& memory() { return whole_->memory_; }

  // Call this before the first change to the file, because a statement that is interrupted may have
  // stored its row. After a failure, the application's transaction can then no longer commit.
  void note_write() { whole_->has_written_ |= ok(); }
  bool take_written() { return std::exchange(whole_->has_written_, false); }

 protected:
  LogName subject_;  // A refusal that has no namespace gets these names.
  KeyDigits key_digits_;

 private:
  friend class Attempt;
  friend class About;

  Connection* connection_;
  Call* whole_ = this;  // It is another call in an Attempt.
  bool has_written_ = false;
  Arena memory_;
  Failure failure_;
};

// A part of a call whose failure need not be the call's. It uses the call's memory and subject.
class Attempt : public Call {
 public:
  // It begins with the call's failure, if there is one. It can run on another connection.
  explicit Attempt(Call& call, Connection* connection = nullptr);

  // With this, it runs although the call has failed: to clean up, or to find a better explanation.
  struct DespiteFailure {};
  Attempt(Call& call, DespiteFailure /*unused*/);
};

// While it exists, the call's refusals are about this key, unless they name another.
class About {
 public:
  About(Call& call, const LogName& name)
      : call_(call), outer_(std::exchange(call.subject_, name)) {}
  ~About() { call_.subject_ = outer_; }
  About(const About&) = delete;
  About& operator=(const About&) = delete;

 private:
  Call& call_;
  LogName outer_;
};

}  // namespace fence

#endif

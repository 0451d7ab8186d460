// A call from SQL: it converts the arguments to what core/ works with, and sets the result.
#ifndef FENCE_SQLITE_EXT_SQL_CALL_H
#define FENCE_SQLITE_EXT_SQL_CALL_H

#include "core/base/argument.h"
#include "core/state/mode.h"
#include "core/state/ownership.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/call.h"

namespace fence {

// The first four arguments of most calls: (namespace, key, epoch, writer).
struct OwnerCall {
  LogName name;
  Claimant claimant;         // It is `nobody` if the epoch is NULL.
  bool writer_sound = true;  // judge_call_mode says when that counts.

  bool epoch_given() const { return !claimant.unfenced(); }
};

inline const Reason* judge_mode_of(const OwnerCall& caller, ModeRule rule, Mode mode) {
  return judge_call_mode(rule, mode, caller.epoch_given(), caller.writer_sound);
}

// For a call that needs an epoch in every mode: ZF012 if it is NULL.
void check_epoch_given(Call& call, const OwnerCall& caller);

// Arguments count from 0. A reader refuses a value that it cannot convert with `fault` (ZF010), so
// the order in which they are read is that of their errors. Texts last until the call ends.
class SqlCall : public Call {
 public:
  // For a SQL function.
  SqlCall(sqlite3_context* context, int count, sqlite3_value** values);
  // For a virtual table, which sets no result. An argument that was not given may be null.
  SqlCall(Connection* connection, std::span<sqlite3_value*> values)
      : Call(connection), values_(values) {}

  int count() const { return static_cast<int>(values_.size()); }
  bool is_given(int argument) const { return argument < count() && value(argument) != nullptr; }
  // An argument that was not given counts as NULL.
  int type(int argument) const {
    return is_given(argument) ? sqlite3_value_type(value(argument)) : SQLITE_NULL;
  }
  bool is_null(int argument) const { return type(argument) == SQLITE_NULL; }
  sqlite3_value* value(int argument) const { return values_[argument]; }

  // These four read the first arguments, which refusals name from then on.
  std::string_view ns();
  LogName record_name();
  LockName lock_name();
  // With a NULL epoch it accepts any writer. The namespace's mode decides later (judge_mode_of).
  OwnerCall owner_call();
  // The same for arguments 2 and 3 alone, if the first two say something else.
  OwnerCall claimant_call(const LogName& name);

  std::string_view name(int argument, const Reason& fault);
  // A key may be longer than a name.
  std::string_view key(int argument, const Reason& fault);
  // The beginning of a name may be empty. NULL is empty too.
  std::string_view name_prefix(int argument, const Reason& fault);
  // Takes a whole number as well, and writes its text, as a protected row has it, to `digits`.
  std::string_view key_or_number(int argument, KeyDigits& digits);

  // A number from 0 to 2^63-1. It may be an integer, a whole REAL up to 2^53-1 (as JavaScript
  // drivers bind it), or decimal text (as some other drivers do).
  int64_t number(int argument, const Reason& fault);
  int64_t number_or(int argument, const Reason& fault, int64_t if_null) {
    return is_null(argument) ? if_null : number(argument, fault);
  }
  // Returns `least` after a failure.
  int64_t bounded(int argument, int64_t least, int64_t most, const Reason& fault);

  WriterHash writer(int argument, const Reason& fault = reasons::bad_writer);
  // A BLOB, or TEXT as its UTF-8 bytes. It may be empty.
  std::string_view payload(int argument, const Reason& fault = reasons::bad_payload);
  // The bytes of a TEXT. Any other type is empty, and is not refused.
  std::string_view text(int argument);

  // Sets the result, unless the call has failed. Bytes are copied.
  void result(const Field& field);
  sqlite3_context* context() const { return context_; }

 private:
  std::string_view checked_text(int argument, NameFault (*check_text)(std::string_view),
                                const Reason& fault);

  std::span<sqlite3_value*> values_;
  sqlite3_context* context_ = nullptr;
};

}  // namespace fence

#endif

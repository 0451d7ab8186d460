// From the values of a SQL call to what core/ works with. Each reader returns
// false and fills failure when the value cannot be that (ZF010).
#ifndef FENCE_SQLITE_EXT_ARGUMENTS_H
#define FENCE_SQLITE_EXT_ARGUMENTS_H

#include "core/base/recent_answers.h"
#include "core/state/mode.h"
#include "core/state/ownership.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/engine/statements.h"

namespace fence {

struct Connection;

// The first four arguments of most calls: (namespace, key, epoch, writer).

// The names of a record; borrowed from the arguments of a call.
struct LogName {
  std::string_view ns;
  std::string_view key;
};

struct OwnerCall {
  LogName name;
  Claimant claimant;  // nobody where the epoch is NULL
  // judge_call_mode says when that counts.
  bool writer_sound = true;

  bool epoch_given() const noexcept { return !claimant.unfenced(); }
};

inline const Reason* judge_mode_of(const OwnerCall& call, ModeRule rule, Mode mode) noexcept {
  return judge_call_mode(rule, mode, call.epoch_given(), call.writer_sound);
}

// Text that names something; fault is the reason where it does not.
bool read_name(sqlite3_value* value, const Reason& fault, std::string_view* name,
               Failure* failure) noexcept;

// The same for a key, which may be longer.
bool read_text_key(sqlite3_value* value, const Reason& fault, std::string_view* key,
                   Failure* failure) noexcept;

// A key given as TEXT or as a whole number (JavaScript drivers bind those as REAL). A number's
// text, the one that a protected row has, is written to `digits`.
bool read_key(sqlite3_value* value, KeyDigits& digits, std::string_view* key,
              Failure* failure) noexcept;

// The beginning of a name, which may be empty.
bool read_name_prefix(sqlite3_value* value, const Reason& fault, std::string_view* prefix,
                      Failure* failure) noexcept;

// A whole number 0..2^63-1: an integer, an integral REAL up to 2^53-1 (JavaScript
// numbers arrive so) or plain decimal text (some drivers); nothing else.
bool read_number(sqlite3_value* value, const Reason& fault, int64_t* number,
                 Failure* failure) noexcept;

bool read_writer(sqlite3_value* value, WriterHash* writer, Failure* failure,
                 RecentWriters* recent = nullptr) noexcept;

// A BLOB, or TEXT as its UTF-8 bytes; may be empty.
bool read_bytes(sqlite3_value* value, const Reason& fault, std::string_view* bytes,
                Failure* failure) noexcept;
bool read_payload(sqlite3_value* value, std::string_view* payload, Failure* failure) noexcept;

// Four values. A NULL epoch is accepted here, with any writer: whether the
// namespace's mode allows it is asked when the namespace is read (judge_mode_of).
bool read_owner_call(Connection* connection, sqlite3_value** values, OwnerCall* call,
                     Failure* failure) noexcept;

// The first two of them.
bool read_log_name(Connection* connection, sqlite3_value** values, LogName* name,
                   Failure* failure) noexcept;

// The last two of them.
bool read_claimant(sqlite3_value** values, OwnerCall* call, Failure* failure,
                   RecentWriters* recent = nullptr) noexcept;

// For calls that need an epoch in every mode: ZF012 where it is NULL.
bool check_epoch_given(const OwnerCall& call, Failure* failure) noexcept;

}  // namespace fence

#endif

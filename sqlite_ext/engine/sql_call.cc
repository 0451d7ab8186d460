#include "sqlite_ext/engine/sql_call.h"

#include "core/base/limit.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "sqlite_ext/engine/functions.h"

namespace fence {

void check_epoch_given(Call& call, const OwnerCall& caller) {
  if (!caller.epoch_given()) {
    call.check(judge_mode_of(caller, judge_owner_mode, Mode::required));
  }
}

SqlCall::SqlCall(sqlite3_context* context, int count, sqlite3_value** values)
    : Call(connection_of(context)),
      values_(values, static_cast<size_t>(count)),
      context_(context) {}

std::string_view SqlCall::ns() { return subject_.ns = name(0, reasons::bad_namespace); }

LogName SqlCall::record_name() {
  ns();
  subject_.key = key_or_number(1, key_digits_);
  return subject_;
}

LockName SqlCall::lock_name() {
  subject_.ns = name(0, reasons::bad_scope);
  subject_.key = key_or_number(1, key_digits_);
  return {subject_.ns, subject_.key};
}

OwnerCall SqlCall::owner_call() { return claimant_call(record_name()); }

OwnerCall SqlCall::claimant_call(const LogName& name) {
  OwnerCall caller{name, nobody};
  if (is_null(2)) {
    WriterHash unused{};
    caller.writer_sound = connection()->writers.parse(text(3), &unused);
  } else {
    caller.claimant.epoch = number(2, reasons::bad_epoch);
    caller.claimant.writer = writer(3);
  }
  return caller;
}

std::string_view SqlCall::checked_text(int argument, NameFault (*check_text)(std::string_view),
                                       const Reason& fault) {
  const std::string_view given = text(argument);
  const NameFault found = check_text(given);
  if (given.data() != nullptr && found == NameFault::none) {
    return given;
  }
  Refusal refusal;
  refusal.reason = &fault;
  refusal.fault = given.data() != nullptr ? describe(found)
                  : is_null(argument)     ? "is NULL"
                                          : "is not text";
  refuse(refusal);
  return {};
}

std::string_view SqlCall::name(int argument, const Reason& fault) {
  return checked_text(argument, check_name, fault);
}

std::string_view SqlCall::key(int argument, const Reason& fault) {
  return checked_text(argument, check_key, fault);
}

std::string_view SqlCall::name_prefix(int argument, const Reason& fault) {
  return is_null(argument) ? "" : checked_text(argument, check_name_prefix, fault);
}

std::string_view SqlCall::key_or_number(int argument, KeyDigits& digits) {
  ParsedNumber parsed{false, 0};
  if (const int given = type(argument); given == SQLITE_INTEGER) {
    parsed = {true, sqlite3_value_int64(value(argument))};
  } else if (given == SQLITE_FLOAT) {
    parsed = integer_from_double(sqlite3_value_double(value(argument)));
  }
  if (!parsed.ok || !ok()) {
    return key(argument, reasons::bad_key);
  }
  TextSink sink(digits, sizeof digits);
  sink.put_number(parsed.value);
  return {digits, sink.size()};
}

int64_t SqlCall::number(int argument, const Reason& fault) {
  ParsedNumber parsed{false, 0};
  if (const int given = type(argument); given == SQLITE_INTEGER) {
    parsed = number_from_integer(sqlite3_value_int64(value(argument)));
  } else if (given == SQLITE_FLOAT) {
    parsed = number_from_double(sqlite3_value_double(value(argument)));
  } else if (given == SQLITE_TEXT) {
    parsed = parse_decimal(text(argument));
  }
  require(parsed.ok, fault);
  return ok() ? parsed.value : 0;
}

int64_t SqlCall::bounded(int argument, int64_t least, int64_t most, const Reason& fault) {
  const int64_t given = number(argument, fault);
  require(given >= least && given <= most, fault);
  return ok() ? given : least;
}

WriterHash SqlCall::writer(int argument, const Reason& fault) {
  WriterHash hash{};
  require(connection()->writers.parse(text(argument), &hash), fault);
  return hash;
}

std::string_view SqlCall::payload(int argument, const Reason& fault) {
  const int given = type(argument);
  require(given == SQLITE_TEXT || given == SQLITE_BLOB, fault);
  // The size comes first, because asking for the bytes expands a zeroblob.
  const size_t size = ok() ? static_cast<size_t>(sqlite3_value_bytes(value(argument))) : 0;
  require(size <= longest_sqlite_payload, reasons::long_payload, longest_sqlite_payload);
  if (given == SQLITE_TEXT || !ok()) {
    return text(argument);
  }
  const auto* data = static_cast<const char*>(sqlite3_value_blob(value(argument)));
  require_memory(data != nullptr || size == 0);
  return {data, ok() ? size : 0};
}

std::string_view SqlCall::text(int argument) {
  if (!ok() || type(argument) != SQLITE_TEXT) {
    return {};
  }
  // SQLite may have to copy the text to put a NUL behind it.
  const auto* data = reinterpret_cast<const char*>(sqlite3_value_text(value(argument)));
  if (data == nullptr) {
    require_memory(false);
    return {};
  }
  return {data, static_cast<size_t>(sqlite3_value_bytes(value(argument)))};
}

void SqlCall::result(const Field& field) {
  const char* data = field.bytes.empty() ? "" : field.bytes.data();
  switch (ok() ? field.type : Field::Type::null) {
    case Field::Type::integer:
      return sqlite3_result_int64(context_, field.integer);
    case Field::Type::text:
      return sqlite3_result_text64(context_, data, field.bytes.size(), SQLITE_TRANSIENT,
                                   SQLITE_UTF8);
    case Field::Type::blob:
      return sqlite3_result_blob64(context_, data, field.bytes.size(), SQLITE_TRANSIENT);
    case Field::Type::null:
      break;
  }
}

}  // namespace fence

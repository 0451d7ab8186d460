#include "sqlite_ext/engine/arguments.h"

#include "core/base/argument.h"
#include "core/base/limit.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

std::string_view text_of(sqlite3_value* value) noexcept {
  const unsigned char* text = sqlite3_value_text(value);
  if (text == nullptr) {
    return {};
  }
  return {reinterpret_cast<const char*>(text), static_cast<size_t>(sqlite3_value_bytes(value))};
}

// SQLite may have to copy a text to put a NUL behind it: without memory there is none.
bool read_text_value(sqlite3_value* value, std::string_view* text, Failure* failure) noexcept {
  if (sqlite3_value_text(value) == nullptr) {
    failure->out_of_memory();
    return false;
  }
  *text = text_of(value);
  return true;
}

ParsedNumber parse_number(sqlite3_value* value) noexcept {
  switch (sqlite3_value_type(value)) {
    case SQLITE_INTEGER:
      return number_from_integer(sqlite3_value_int64(value));
    case SQLITE_FLOAT:
      return number_from_double(sqlite3_value_double(value));
    case SQLITE_TEXT:
      return parse_decimal(text_of(value));
    default:
      return {false, 0};
  }
}

bool refuse(Failure* failure, const Reason& fault) noexcept {
  failure->refuse(fault);
  return false;
}

bool read_checked_text(sqlite3_value* value, NameFault (*check)(std::string_view),
                       const Reason& fault, std::string_view* name, Failure* failure) noexcept {
  Refusal refusal;
  refusal.reason = &fault;
  const int type = sqlite3_value_type(value);
  if (type != SQLITE_TEXT) {
    refusal.fault = type == SQLITE_NULL ? "is NULL" : "is not text";
    failure->refuse(refusal);
    return false;
  }
  std::string_view text;
  if (!read_text_value(value, &text, failure)) {
    return false;
  }
  const NameFault found = check(text);
  if (found != NameFault::none) {
    refusal.fault = describe(found);
    failure->refuse(refusal);
    return false;
  }
  *name = text;
  return true;
}

}  // namespace

bool read_name(sqlite3_value* value, const Reason& fault, std::string_view* name,
               Failure* failure) noexcept {
  return read_checked_text(value, check_name, fault, name, failure);
}

bool read_text_key(sqlite3_value* value, const Reason& fault, std::string_view* key,
                   Failure* failure) noexcept {
  return read_checked_text(value, check_key, fault, key, failure);
}

bool read_key(sqlite3_value* value, KeyDigits& digits, std::string_view* key,
              Failure* failure) noexcept {
  const int type = sqlite3_value_type(value);
  ParsedNumber number{false, 0};
  if (type == SQLITE_INTEGER) {
    number = {true, sqlite3_value_int64(value)};
  } else if (type == SQLITE_FLOAT) {
    number = integer_from_double(sqlite3_value_double(value));
  }
  if (!number.ok) {
    return read_text_key(value, reasons::bad_key, key, failure);
  }
  TextSink sink(digits, sizeof digits);
  sink.put_number(number.value);
  *key = {digits, sink.size()};
  return true;
}

bool read_name_prefix(sqlite3_value* value, const Reason& fault, std::string_view* prefix,
                      Failure* failure) noexcept {
  return read_checked_text(value, check_name_prefix, fault, prefix, failure);
}

bool read_number(sqlite3_value* value, const Reason& fault, int64_t* number,
                 Failure* failure) noexcept {
  const ParsedNumber parsed = parse_number(value);
  if (!parsed.ok) {
    return refuse(failure, fault);
  }
  *number = parsed.value;
  return true;
}

bool read_writer(sqlite3_value* value, WriterHash* writer, Failure* failure,
                 RecentWriters* recent) noexcept {
  const std::string_view text = sqlite3_value_type(value) == SQLITE_TEXT ? text_of(value) : "";
  const bool parsed = recent == nullptr ? parse_writer(text, writer) : recent->parse(text, writer);
  return parsed || refuse(failure, reasons::bad_writer);
}

bool read_bytes(sqlite3_value* value, const Reason& fault, std::string_view* bytes,
                Failure* failure) noexcept {
  const int type = sqlite3_value_type(value);
  if (type != SQLITE_TEXT && type != SQLITE_BLOB) {
    return refuse(failure, fault);
  }
  // The size first: asking for the bytes expands a zeroblob.
  const auto size = static_cast<size_t>(sqlite3_value_bytes(value));
  if (size > longest_sqlite_payload) {
    failure->refuse(reasons::long_payload, longest_sqlite_payload);
    return false;
  }
  if (type == SQLITE_TEXT) {
    return read_text_value(value, bytes, failure);
  }
  const auto* data = static_cast<const char*>(sqlite3_value_blob(value));
  if (data == nullptr && size > 0) {
    failure->out_of_memory();
    return false;
  }
  *bytes = {data, size};
  return true;
}

bool read_payload(sqlite3_value* value, std::string_view* payload, Failure* failure) noexcept {
  return read_bytes(value, reasons::bad_payload, payload, failure);
}

bool read_log_name(Connection* connection, sqlite3_value** values, LogName* name,
                   Failure* failure) noexcept {
  return read_name(values[0], reasons::bad_namespace, &name->ns, failure) &&
         read_key(values[1], connection->key_digits, &name->key, failure);
}

bool read_owner_call(Connection* connection, sqlite3_value** values, OwnerCall* call,
                     Failure* failure) noexcept {
  return read_log_name(connection, values, &call->name, failure) &&
         read_claimant(values + 2, call, failure, &connection->writers);
}

bool read_claimant(sqlite3_value** values, OwnerCall* call, Failure* failure,
                   RecentWriters* recent) noexcept {
  if (sqlite3_value_type(values[0]) == SQLITE_NULL) {
    call->claimant = nobody;
    Failure unused;
    WriterHash writer{};
    call->writer_sound = read_writer(values[1], &writer, &unused, recent);
    return true;
  }
  return read_number(values[0], reasons::bad_epoch, &call->claimant.epoch, failure) &&
         read_writer(values[1], &call->claimant.writer, failure, recent);
}

bool check_epoch_given(const OwnerCall& call, Failure* failure) noexcept {
  const Reason* reason =
      call.epoch_given() ? nullptr : judge_mode_of(call, judge_owner_mode, Mode::required);
  return reason == nullptr || refuse(failure, *reason);
}

}  // namespace fence

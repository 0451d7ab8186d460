#include "pg_ext/call/arguments.h"

#include "core/base/argument.h"
#include "core/base/limit.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "core/base/recent_answers.h"
#include "core/lease/handover.h"
#include "core/state/mode.h"

namespace fence {

namespace {

RecentWriters writers;

}  // namespace

std::string_view bytes_of(Datum datum) {
  const auto* bytes = DatumGetTextPP(datum);
  return {VARDATA_ANY(bytes), static_cast<size_t>(VARSIZE_ANY_EXHDR(bytes))};
}

Refusal about(const RecordName& name, const Reason& reason, int64_t number) {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.ns = name.ns;
  refusal.key = name.key;
  refusal.number = number;
  return refusal;
}

std::string_view Arguments::name(int argument, const Reason& fault) const {
  return text(argument, fault, check_name);
}

std::string_view Arguments::key(int argument, const Reason& fault) const {
  return text(argument, fault, check_key);
}

std::string_view Arguments::text(int argument, const Reason& fault,
                                 NameFault (*check)(std::string_view) noexcept) const {
  const std::string_view text = is_null(argument) ? std::string_view() : bytes_of(datum(argument));
  const NameFault found = check(text);
  if (found == NameFault::none) {
    return text;
  }
  Refusal refusal = about(name_, fault);
  refusal.fault = is_null(argument) ? "is NULL" : describe(found);
  raise_error(refusal);
}

std::string_view Arguments::name_prefix(int argument, const Reason& fault) const {
  if (is_null(argument) || bytes_of(datum(argument)).empty()) {
    return {};
  }
  return key(argument, fault);
}

std::string_view Arguments::label(int argument) const {
  if (is_null(argument) || bytes_of(datum(argument)).empty()) {
    return {};
  }
  return name(argument, reasons::bad_label);
}

const std::string_view& Arguments::ns() {
  name_.ns = name(0, reasons::bad_namespace);
  return name_.ns;
}

const RecordName& Arguments::record_name() {
  ns();
  name_.key = key(1, reasons::bad_key);
  name_.hash = record_hash(name_.ns, name_.key);
  return name_;
}

const RecordName& Arguments::lock_name() {
  name_.ns = name(0, reasons::bad_scope);
  name_.key = key(1, reasons::bad_key);
  name_ = delegation_name(name_.ns, name_.key);
  return name_;
}

int64_t Arguments::number(int argument, const Reason& fault) const {
  const ParsedNumber parsed = is_null(argument)
                                  ? ParsedNumber{false, 0}
                                  : number_from_integer(DatumGetInt64(datum(argument)));
  if (!parsed.ok) {
    refuse(fault);
  }
  return parsed.value;
}

int64_t Arguments::bounded(int argument, int64_t least, int64_t most, const Reason& fault) const {
  const int64_t value = number(argument, fault);
  if (value < least || value > most) {
    refuse(fault);
  }
  return value;
}

int64_t Arguments::judged(int argument, const Reason* (*judge)(int64_t) noexcept) const {
  const int64_t value = is_null(argument) ? -1 : DatumGetInt64(datum(argument));
  if (const Reason* fault = judge(value)) {
    refuse(*fault);
  }
  return value;
}

int64_t Arguments::number_or(int argument, const Reason& fault, int64_t fallback) const {
  return is_null(argument) ? fallback : number(argument, fault);
}

int64_t Arguments::epoch(int argument) const { return number(argument, reasons::bad_epoch); }

WriterHash Arguments::writer(int argument) const { return writer(argument, reasons::bad_writer); }

WriterHash Arguments::writer(int argument, const Reason& fault) const {
  WriterHash hash{};
  if (is_null(argument) || !writers.parse(bytes_of(datum(argument)), &hash)) {
    refuse(fault);
  }
  return hash;
}

OwnerCall Arguments::write_call() {
  OwnerCall call;
  call.name = record_name();
  call.claimant = nobody;
  if (!is_null(2)) {
    call.claimant.epoch = epoch(2);
    call.claimant.writer = writer(3);
  } else {
    WriterHash unused;
    call.writer_sound = !is_null(3) && writers.parse(bytes_of(datum(3)), &unused);
  }
  return call;
}

std::string_view Arguments::payload(int argument, const Reason& fault) const {
  if (is_null(argument)) {
    refuse(fault);
  }
  const std::string_view bytes = bytes_of(datum(argument));
  if (bytes.size() > longest_pg_payload) {
    refuse(reasons::long_payload, longest_pg_payload);
  }
  return bytes;
}

void Arguments::refuse_missing_epoch() const { refuse(reasons::owner_epoch_missing); }

void Arguments::refuse(const Reason& fault, int64_t number) const {
  raise_error(about(name_, fault, number));
}

}  // namespace fence

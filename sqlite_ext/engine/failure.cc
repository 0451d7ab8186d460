#include "sqlite_ext/engine/failure.h"

#include <algorithm>
#include <cstring>
#include <new>

#include "core/base/escape.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/sqlite.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"

namespace fence {

namespace reasons {
const Reason no_answer = {Code::configuration,
                          "an internal statement of Fence was skipped or returned no result",
                          "allow Fence's statements in the application's authorizer, and do not "
                          "name a table fence_statements"};
}  // namespace reasons

namespace {

// Refusals of ownership are SQLITE_AUTH: frameworks read SQLITE_CONSTRAINT as
// "a duplicate" and swallow it. Never SQLITE_CORRUPT: SQLite itself would make
// the connection read-only until the transaction ends.
int result_code(Code code) noexcept {
  if (rule_of(code).dooms || code == Code::not_asserted || code == Code::transaction_refused) {
    return SQLITE_AUTH;
  }
  return code == Code::index_conflict ? SQLITE_CONSTRAINT_FUNCTION : SQLITE_ERROR;
}

void count(Connection* connection, Code code) noexcept {
  // Inside a call it is the guard's, and becomes the ZF020 of that call.
  if (code != Code::not_asserted || !connection->in_call) {
    connection->evidence.count(code);
  }
}

}  // namespace

Failure& Failure::operator=(const Failure& other) noexcept {
  if (this != &other) {
    rc_ = other.rc_;
    code_ = other.code_;
    refusal_ = other.refusal_;
    std::memcpy(message_, other.message_, std::strlen(other.message_) + 1);
  }
  return *this;
}

void Failure::refuse(const Refusal& refusal) noexcept {
  refusal_ = refusal;
  code_ = refusal.code();
  rc_ = result_code(code_);
  TextSink sink(message_, sizeof message_);
  render_message(refusal_, &sink);
}

void Failure::refuse(const Reason& reason, int64_t number) noexcept {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.number = number;
  refuse(refusal);
}

void Failure::refuse_doomed(const Refusal& first) noexcept {
  refusal_ = Refusal();
  code_ = Code::transaction_refused;
  rc_ = result_code(code_);
  TextSink sink(message_, sizeof message_);
  render_doomed_message(first, &sink);
}

void Failure::pass_on(sqlite3* db, int rc) noexcept {
  // A statement that has succeeded since then has cleared the connection's error, but not rc.
  const bool cleared = sqlite3_errcode(db) == SQLITE_OK;
  if (rc == SQLITE_OK || (rc == SQLITE_ERROR && cleared)) {
    // An authorizer can make SQLite ignore a statement; for the other case see
    // connect_owner in statements.cc.
    refuse(reasons::no_answer);
    return;
  }
  refusal_ = Refusal();
  code_ = Code::none;
  const int extended = sqlite3_extended_errcode(db);
  rc_ = (extended & 0xff) == (rc & 0xff) ? extended : rc;
  TextSink sink(message_, sizeof message_);
  put_escaped(cleared ? sqlite3_errstr(rc) : sqlite3_errmsg(db), &sink);  // it may name a table
  if (rc_ == SQLITE_BUSY_SNAPSHOT) {
    sink.put(
        ": this transaction or unfinished SELECT has an outdated snapshot and cannot write; run "
        "ROLLBACK or finish the SELECT, then use BEGIN IMMEDIATE");
  }
}

void Failure::out_of_memory() noexcept {
  refusal_ = Refusal();
  code_ = Code::none;
  rc_ = SQLITE_NOMEM;
  TextSink sink(message_, sizeof message_);
  sink.put("out of memory");
}

void Failure::name_key(std::string_view ns, std::string_view key) noexcept {
  if (!refusal_.refused()) {
    return;
  }
  Refusal named = refusal_;
  named.ns = ns;
  named.key = key;
  refuse(named);
}

namespace {

// A call that did not do its work must not look as if it had, whatever was forgotten.
constexpr const char* unexplained = "internal error: Fence call failed without a reason";

}  // namespace

void Failure::raise(sqlite3_context* context) const noexcept {
  if (!failed()) {
    sqlite3_result_error(context, unexplained, -1);
    return;
  }
  count(connection_of(context), code_);
  // The text first: setting it resets the code.
  sqlite3_result_error(context, message_, -1);
  sqlite3_result_error_code(context, rc_);
}

int Failure::raise(sqlite3_vtab* table) const noexcept {
  sqlite3_free(table->zErrMsg);
  table->zErrMsg = sqlite3_mprintf("%s", failed() ? message_ : unexplained);
  if (!failed()) {
    return SQLITE_ERROR;
  }
  count(connection_of(table), code_);
  return rc_;
}

namespace {

const char* names_of(const KeptEvidence* evidence) noexcept {
  return reinterpret_cast<const char*>(evidence + 1);
}

KeptEvidence* make_evidence(const Refusal& refusal) noexcept {
  const size_t names = refusal.ns.size() + refusal.key.size();
  void* memory = sqlite3_malloc64(sizeof(KeptEvidence) + names);
  if (memory == nullptr) {
    return nullptr;
  }
  auto* made = new (memory) KeptEvidence();
  made->at = now_ms();
  made->code = refusal.code();
  made->asserted_epoch = refusal.asserted_epoch;
  made->stored_epoch = refusal.stored_epoch;
  made->asserted_writer = refusal.asserted_writer;
  made->stored_writer = refusal.stored_writer;
  made->namespace_size = static_cast<unsigned char>(refusal.ns.size());
  made->key_size = static_cast<uint16_t>(refusal.key.size());
  auto* to = reinterpret_cast<char*>(made + 1);
  copy_bytes(refusal.ns, to);
  copy_bytes(refusal.key, to + refusal.ns.size());
  return made;
}

}  // namespace

std::string_view KeptEvidence::ns() const noexcept { return {names_of(this), namespace_size}; }

std::string_view KeptEvidence::key() const noexcept {
  return {names_of(this) + namespace_size, key_size};
}

Evidence::~Evidence() {
  for (int i = 0; i < size_; ++i) {
    sqlite3_free(kept_[i]);
  }
  sqlite3_free(kept_);
}

void Evidence::keep(const Refusal& refusal) noexcept {
  if (kept_ == nullptr) {
    kept_ = static_cast<KeptEvidence**>(
        sqlite3_malloc64(sizeof(KeptEvidence*) * (most_kept + most_unasserted)));
  }
  KeptEvidence* made = kept_ == nullptr ? nullptr : make_evidence(refusal);
  if (made == nullptr) {
    return;
  }
  const bool unasserted = made->code == Code::not_asserted;
  if (unasserted ? unasserted_ == most_unasserted : size_ - unasserted_ == most_kept) {
    KeptEvidence** oldest = std::find_if(kept_, kept_ + size_, [&](const KeptEvidence* one) {
      return (one->code == Code::not_asserted) == unasserted;
    });
    sqlite3_free(*oldest);
    std::copy(oldest + 1, kept_ + size_, oldest);
  } else {
    ++size_;
    unasserted_ += unasserted ? 1 : 0;
  }
  made->number = end_++;
  kept_[size_ - 1] = made;
}

KeptEvidence** Evidence::place_of(int64_t number) const noexcept {
  return std::partition_point(kept_, kept_ + size_,
                              [&](const KeptEvidence* one) { return one->number < number; });
}

int64_t Evidence::first_from(int64_t number) const noexcept {
  KeptEvidence** place = place_of(number);
  return place == kept_ + size_ ? end_ : (*place)->number;
}

const KeptEvidence* Evidence::find(int64_t number) const noexcept {
  return number < end_ && first_from(number) == number ? *place_of(number) : nullptr;
}

}  // namespace fence

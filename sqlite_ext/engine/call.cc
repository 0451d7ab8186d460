#include "sqlite_ext/engine/call.h"

namespace fence {

void Call::refuse(Refusal refusal) {
  if (!ok()) {
    return;
  }
  if (refusal.ns.empty() && !subject_.ns.empty()) {
    refusal.ns = subject_.ns;
    refusal.key = subject_.key;
  }
  failure_.refuse(refusal);
}

void Call::refuse(const Reason& reason, int64_t number) {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.number = number;
  refuse(refusal);
}

void Call::refuse_doomed(const Refusal& first) {
  if (ok()) {
    failure_.refuse_doomed(first);
  }
}

void Call::pass_on(sqlite3* reporter, int rc) {
  if (ok()) {
    failure_.pass_on(reporter, rc);
    if (!subject_.ns.empty()) {
      rename_refusal(subject_);  // A statement that was skipped is reported as a refusal.
    }
  }
}

void Call::require_memory(bool has_memory) {
  if (!has_memory && ok()) {
    failure_.out_of_memory();
  }
}

void Call::adopt(const Call& attempt) {
  if (ok() && !attempt.ok()) {
    replace_failure(attempt);
  }
}

const char* Call::copy(std::string_view text) {
  const char* made = ok() ? memory().copy(text) : nullptr;
  require_memory(made != nullptr);
  return made == nullptr ? "" : made;
}

const char* Call::keep(char* text) {
  require_memory(text != nullptr);
  const char* made = text == nullptr ? "" : copy(text);
  sqlite3_free(text);
  return made;
}

KeyDigits& Call::new_key_digits() {
  const std::span<KeyDigits> made = make<KeyDigits>(1);
  return made.empty() ? key_digits_ : made[0];
}

Attempt::Attempt(Call& call, Connection* connection) : Attempt(call, DespiteFailure()) {
  if (connection != nullptr) {
    connection_ = connection;
  }
  adopt(call);
}

Attempt::Attempt(Call& call, DespiteFailure /*unused*/) : Call(call.connection_) {
  whole_ = call.whole_;
  subject_ = call.subject_;
}

}  // namespace fence

// What the database says when it refuses: codes, names, texts, JSON detail
// (spec section 3). Both engines print what is rendered here.
#ifndef FENCE_CORE_REFUSAL_H
#define FENCE_CORE_REFUSAL_H

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "core/base/code.h"
#include "core/base/name.h"
#include "core/base/text_sink.h"
#include "core/base/token.h"
#include "core/base/writer.h"

namespace fence {

struct CodeRule {
  Code code;
  const char* sqlstate;  // "ZF001"
  const char* name;      // "stale_epoch"
  bool dooms;            // a refused write or assertion with it dooms the transaction
};

// The row of a code; code must not be none.
const CodeRule& rule_of(Code code) noexcept;

// Why something is refused: one sentence, and one action for the user.
// Placeholders in text and hint:
//   %k  key "NAMESPACE/KEY", or "the key"    %N  namespace "NAMESPACE", or "the namespace"
//   %h  shard 3 of space "SPACE"             %a  its owner's address (", at ADDRESS", or nothing)
//   %e  the asserted epoch                   %s  the stored epoch
//   %w  the stored writer's fingerprint      %m  the name of a home
//   %n  a number                             %f  a few words of the case
//   %u  the ways without a key               %v  as %f, with braces: for PostgreSQL only
// Neither contains a brace: a reader of SQLite's message finds the JSON at the first one.
struct Reason {
  Code code;
  const char* text;
  const char* hint;
  // Where the key is in a shard space, if that asks for something else.
  const char* hint_in_space = nullptr;
};

template <typename Value>
struct Maybe {
  bool known = false;
  Value value{};

  Maybe() = default;
  Maybe(Value known_value) noexcept : known(true), value(known_value) {}
};

// A refusal with the members of its JSON detail. An empty namespace or key is
// printed as null: an invalid one is never repeated to the caller.
struct Refusal {
  const Reason* reason = nullptr;  // nullptr: not refused
  std::string_view ns;
  std::string_view key;
  Maybe<int64_t> asserted_epoch;
  Maybe<int64_t> stored_epoch;
  Maybe<WriterHash> asserted_writer;
  Maybe<WriterHash> stored_writer;
  Maybe<bool> already_stored;
  Maybe<bool> deleted;
  int64_t number = 0;
  const char* fault = "";
  bool in_space = false;  // the namespace is bound to a shard space
  // Of a shard only, and then the detail has these members as well.
  std::string_view space;
  int shard = 0;
  std::string_view address;  // of its owner
  // Of a delegation only, likewise; asserted_writer and stored_writer are holders then.
  bool of_delegation = false;
  Maybe<Token> asserted_token;
  Maybe<Token> stored_token;
  std::string_view home;  // of the key, where that is another database
  // Of a key that could not be acquired only, likewise.
  Maybe<int64_t> remaining_ms;
  std::string_view label;  // of its owner

  bool refused() const noexcept { return reason != nullptr; }
  Code code() const noexcept { return reason == nullptr ? Code::none : reason->code; }
  bool dooms() const noexcept { return refused() && rule_of(reason->code).dooms; }
  // Only such a refusal ends with the rollback of a claim on its key. A shard or a delegation
  // stays lost whatever becomes of that claim.
  bool concerns_only_its_key() const noexcept { return !of_delegation && space.empty(); }
};

// A refusal that outlives the call it came from: it owns its texts.
class KeptRefusal {
 public:
  KeptRefusal() = default;
  KeptRefusal(const KeptRefusal&) = delete;  // a copy's texts would lie in the original
  KeptRefusal& operator=(const KeptRefusal&) = delete;

  void keep(const Refusal& refusal) noexcept;
  void clear() noexcept { refusal_ = Refusal(); }
  const Refusal& get() const noexcept { return refusal_; }

 private:
  Refusal refusal_;
  char ns_[255];
  char key_[longest_key];
  char space_[255];
  char address_[255];
  char home_[255];
  char label_[255];
  char fault_[512];  // a longer one is cut
};

// Holds any message: a key and three names of 255 bytes grow to at most 10,734 when each
// byte is escaped, and no refusal has more of them; the rest stays under 1,550.
constexpr size_t message_capacity = 12288;

// "key … is now owned at epoch 8 …": the sentence without code and name.
void render_text(const Refusal& refusal, TextSink* out) noexcept;
void render_hint(const Refusal& refusal, TextSink* out) noexcept;
// The JSON object of spec section 3, members in its order.
void render_detail(const Refusal& refusal, TextSink* out) noexcept;
// Only its members, without the braces (for an answer that has more of them).
void render_detail_members(const Refusal& refusal, TextSink* out) noexcept;
// One line with all of it: "ZF001 stale_epoch: text; hint: hint {json}".
// The hint is on the same line because SQLite has a single text for an error.
void render_message(const Refusal& refusal, TextSink* out) noexcept;
// The same for ZF009: first is the refusal that doomed the transaction. Its detail
// is first's.
void render_doomed_text(const Refusal& first, TextSink* out) noexcept;
void render_doomed_hint(const Refusal& first, TextSink* out) noexcept;
void render_doomed_message(const Refusal& first, TextSink* out) noexcept;

}  // namespace fence

#endif

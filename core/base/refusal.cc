#include "core/base/refusal.h"

#include <cstring>

#include "core/base/escape.h"

namespace fence {

namespace {

constexpr CodeRule rules[] = {
    {Code::stale_epoch, "ZF001", "stale_epoch", true},
    {Code::other_writer, "ZF002", "other_writer", true},
    {Code::no_record, "ZF003", "no_record", true},
    {Code::ahead_of_record, "ZF004", "ahead_of_record", true},
    {Code::not_asserted, "ZF005", "not_asserted", false},
    {Code::cannot_prepare, "ZF006", "cannot_prepare", false},
    {Code::lineage_changed, "ZF007", "lineage_changed", true},
    {Code::delegation_lost, "ZF008", "delegation_lost", true},
    {Code::transaction_refused, "ZF009", "transaction_refused", false},
    {Code::out_of_range, "ZF010", "out_of_range", false},
    {Code::capacity, "ZF011", "capacity", false},
    {Code::configuration, "ZF012", "configuration", false},
    {Code::index_conflict, "ZF013", "index_conflict", false},
    {Code::not_home, "ZF014", "not_home", false},
    {Code::membership_epoch, "ZF015", "membership_epoch", false},
    {Code::contended, "ZF016", "contended", false},
    {Code::quarantined, "ZF017", "quarantined", false},
    {Code::unknown_member, "ZF018", "unknown_member", false},
    {Code::corrupt, "ZF019", "corrupt", false},
    {Code::guard_broken, "ZF020", "guard_broken", true},
    {Code::lease_not_found, "ZF021", "lease_not_found", false},
};

void put_fingerprint(const Maybe<WriterHash>& writer, TextSink* out) noexcept {
  out->put(std::string_view(fingerprint(writer.value).text, 8));
}

// How much of a namespace, a key or a shard space a message shows.
constexpr size_t shown_name_bytes = 64;
constexpr std::string_view hint_mark = "; hint: ";

// Readers find the JSON at the first brace, and control characters could forge lines in a log.
bool is_safe_in_message(std::string_view character) noexcept {
  return !is_control(character) && character != "{" && character != "}";
}

// A user's text, with "?" for what is unsafe or not UTF-8, cut between characters after at most
// `most` bytes. The detail has the exact text.
void put_plain(std::string_view name, size_t most, TextSink* out) noexcept {
  while (!name.empty()) {
    const size_t length = character_length(name);
    const std::string_view character(name.data(), length == 0 ? 1 : length);
    if (character.size() > most) {
      out->put("...");
      return;
    }
    const bool safe = length != 0 && is_safe_in_message(character) && name.rfind(hint_mark, 0) != 0;
    out->put(safe ? character : "?");
    most -= character.size();
    name.remove_prefix(character.size());
  }
}

// `namespace "orders"`, or "the namespace" if the refusal does not have its name.
void put_object(const char* kind, std::string_view name, TextSink* out) noexcept {
  out->put(name.empty() ? "the " : "");
  out->put(kind);
  if (!name.empty()) {
    out->put(" \"");
    put_plain(name, shown_name_bytes, out);
    out->put('"');
  }
}

void put_shard(const Refusal& refusal, TextSink* out) noexcept {
  out->put("shard ");
  out->put_number(refusal.shard);
  out->put(" of ");
  put_object("space", refusal.space, out);
}

void put_key(const Refusal& refusal, TextSink* out) noexcept {
  if (refusal.key.empty() && !refusal.space.empty()) {
    put_shard(refusal, out);  // some reasons serve keys and shards alike
  } else if (refusal.key.empty() || refusal.ns.empty()) {
    put_object("key", refusal.key, out);
  } else {
    out->put("key \"");
    put_plain(refusal.ns, shown_name_bytes, out);
    out->put('/');
    put_plain(refusal.key, shown_name_bytes, out);
    out->put('"');
  }
}

void put_address(std::string_view address, TextSink* out) noexcept {
  if (!address.empty()) {
    out->put(", at ");
    put_plain(address, longest_name, out);
  }
}

void put_template(const char* text, const Refusal& refusal, TextSink* out) noexcept {
  for (const char* at = text; *at != '\0'; ++at) {
    if (*at != '%') {
      out->put(*at);
      continue;
    }
    switch (*++at) {
      case 'e':
        out->put_number(refusal.asserted_epoch.value);
        break;
      case 's':
        out->put_number(refusal.stored_epoch.value);
        break;
      case 'w':
        put_fingerprint(refusal.stored_writer, out);
        break;
      case 'n':
        out->put_number(refusal.number);
        break;
      case 'f':
        put_plain(refusal.fault, SIZE_MAX, out);  // it may contain the name of a table
        break;
      case 'v':
        put_escaped(refusal.fault, out);
        break;
      case 'h':
        put_shard(refusal, out);
        break;
      case 'k':
        put_key(refusal, out);
        break;
      case 'N':
        put_object("namespace", refusal.ns, out);
        break;
      case 'a':
        put_address(refusal.address, out);
        break;
      case 'm':
        put_plain(refusal.home, longest_name, out);
        break;
      case 'u':
        out->put(
            "; a writer that owns no key needs fence_protect_columns, fence_depose or "
            "fence_override");
        break;
      default:
        return;  // an unfinished template: nothing sensible can follow
    }
  }
}

void put_name(const char* member, std::string_view name, TextSink* out) noexcept {
  out->put(member);
  if (name.empty()) {
    out->put("null");
  } else {
    put_quoted(name, out);
  }
}

void put_epoch(const char* member, const Maybe<int64_t>& epoch, TextSink* out) noexcept {
  out->put(member);
  if (!epoch.known) {
    out->put("null");
    return;
  }
  out->put('"');
  out->put_number(epoch.value);
  out->put('"');
}

void put_writer(const char* member, const Maybe<WriterHash>& writer, TextSink* out) noexcept {
  out->put(member);
  if (!writer.known) {
    out->put("null");
    return;
  }
  out->put('"');
  put_fingerprint(writer, out);
  out->put('"');
}

void put_token(const char* member, const Maybe<Token>& token, TextSink* out) noexcept {
  out->put(member);
  if (!token.known) {
    out->put("null");
    return;
  }
  out->put('"');
  out->put(spell_token(token.value).view());
  out->put('"');
}

void put_delegation(const Refusal& refusal, TextSink* out) noexcept {
  put_token(",\"asserted_token\":", refusal.asserted_token, out);
  put_token(",\"stored_token\":", refusal.stored_token, out);
  put_writer(",\"asserted_holder\":", refusal.asserted_writer, out);
  put_writer(",\"stored_holder\":", refusal.stored_writer, out);
  put_name(",\"home\":", refusal.home, out);
}

void put_flag(const char* member, const Maybe<bool>& flag, TextSink* out) noexcept {
  out->put(member);
  out->put(!flag.known ? "null" : flag.value ? "true" : "false");
}

void put_code(Code code, TextSink* out) noexcept {
  out->put(rule_of(code).sqlstate);
  out->put(' ');
  out->put(rule_of(code).name);
}

template <size_t capacity>
std::string_view copy_name(std::string_view from, char (&to)[capacity]) noexcept {
  const size_t size = from.size() <= sizeof to ? from.size() : sizeof to;
  if (size > 0) {
    std::memcpy(to, from.data(), size);
  }
  return {to, size};
}

}  // namespace

const CodeRule& rule_of(Code code) noexcept { return rules[static_cast<size_t>(code) - 1]; }

void KeptRefusal::keep(const Refusal& refusal) noexcept {
  refusal_ = refusal;
  refusal_.ns = copy_name(refusal.ns, ns_);
  refusal_.key = copy_name(refusal.key, key_);
  refusal_.space = copy_name(refusal.space, space_);
  refusal_.address = copy_name(refusal.address, address_);
  refusal_.home = copy_name(refusal.home, home_);
  refusal_.label = copy_name(refusal.label, label_);
  TextSink(fault_, sizeof fault_).put(refusal.fault);
  refusal_.fault = fault_;
}

void render_text(const Refusal& refusal, TextSink* out) noexcept {
  put_template(refusal.reason->text, refusal, out);
}

void render_hint(const Refusal& refusal, TextSink* out) noexcept {
  const Reason& reason = *refusal.reason;
  const bool other = refusal.in_space && reason.hint_in_space != nullptr;
  put_template(other ? reason.hint_in_space : reason.hint, refusal, out);
}

void render_detail_members(const Refusal& refusal, TextSink* out) noexcept {
  out->put("\"code\":\"");
  out->put(rule_of(refusal.code()).sqlstate);
  out->put('"');
  put_name(",\"namespace\":", refusal.ns, out);
  put_name(",\"key\":", refusal.key, out);
  put_epoch(",\"asserted_epoch\":", refusal.asserted_epoch, out);
  put_epoch(",\"stored_epoch\":", refusal.stored_epoch, out);
  const Maybe<WriterHash> none;
  const bool by_writer = !refusal.of_delegation;
  put_writer(",\"asserted_writer\":", by_writer ? refusal.asserted_writer : none, out);
  put_writer(",\"stored_writer\":", by_writer ? refusal.stored_writer : none, out);
  put_flag(",\"already_stored\":", refusal.already_stored, out);
  put_flag(",\"deleted\":", refusal.deleted, out);
  if (!refusal.space.empty()) {
    put_name(",\"space\":", refusal.space, out);
    out->put(",\"shard\":");
    out->put_number(refusal.shard);
    put_name(",\"address\":", refusal.address, out);
  }
  if (refusal.of_delegation) {
    put_delegation(refusal, out);
  }
  if (refusal.remaining_ms.known) {
    out->put(",\"remaining_ms\":");
    out->put_number(refusal.remaining_ms.value);
    put_name(",\"label\":", refusal.label, out);
  }
}

void render_detail(const Refusal& refusal, TextSink* out) noexcept {
  out->put('{');
  render_detail_members(refusal, out);
  out->put('}');
}

void render_message(const Refusal& refusal, TextSink* out) noexcept {
  put_code(refusal.code(), out);
  out->put(": ");
  render_text(refusal, out);
  out->put(hint_mark);
  render_hint(refusal, out);
  out->put(' ');
  render_detail(refusal, out);
}

void render_doomed_text(const Refusal& first, TextSink* out) noexcept {
  if (first.code() == Code::transaction_refused) {
    render_text(first, out);  // nothing was refused before it
    return;
  }
  out->put("transaction is rollback-only after an earlier refusal (");
  put_code(first.code(), out);
  out->put("): ");
  render_text(first, out);
}

void render_doomed_hint(const Refusal& first, TextSink* out) noexcept {
  if (first.code() == Code::transaction_refused) {
    render_hint(first, out);
    return;
  }
  out->put("run ROLLBACK, then ");
  render_hint(first, out);
}

void render_doomed_message(const Refusal& first, TextSink* out) noexcept {
  put_code(Code::transaction_refused, out);
  out->put(": ");
  render_doomed_text(first, out);
  out->put(hint_mark);
  render_doomed_hint(first, out);
  out->put(' ');
  render_detail(first, out);
}

}  // namespace fence

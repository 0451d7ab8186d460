#include "core/oplog/append.h"

#include <cstddef>

#include "core/base/layer.h"
#include "core/base/limit.h"
#include "core/base/number.h"

namespace fence {

namespace reasons {
const Reason other_bytes = {Code::index_conflict,
                            "idx %n of %k already exists with a different payload",
                            "read that entry to check whether it is the one you meant to store, or "
                            "append after the log's last idx"};
const Reason other_epoch = {
    Code::index_conflict, "idx %n of %k already exists with the same payload but a different epoch",
    "read that entry to check whether it is the one you meant to store, or append after the log's "
    "last idx"};
const Reason below_trim = {Code::index_conflict, "idx %n of %k has been trimmed",
                           "append after the log's last idx, unless this is a retry of an entry "
                           "that was stored before the trim"};
const Reason not_the_last = {Code::index_conflict,
                             "log of %k ends at idx %n, which does not match expected_last",
                             "read the entries after expected_last before you append again"};
const Reason not_new = {
    Code::index_conflict, "log of %k already has %n of the batch's entries",
    "if already_stored is true, an earlier try has stored the batch, so do not repeat its other "
    "writes; otherwise append after the log's last idx"};
const Reason resent_beside_writes = {
    Code::index_conflict,
    "idx %n of %k was already stored, so this transaction would repeat its other writes",
    "treat an exact retry as done; otherwise call fenced_append_many, and skip the other writes if "
    "it returns 0"};
}  // namespace reasons

Refusal repeat_refusal(const Reason& reason, std::string_view ns, std::string_view key,
                       const Claimant& caller, int64_t idx) noexcept {
  Refusal refusal =
      ownership_refusal(&reason, record_of_row(caller.epoch, caller.writer, false), caller);
  refusal.ns = ns;
  refusal.key = key;
  refusal.number = idx;
  refusal.already_stored = true;
  return refusal;
}

int64_t trimmed_after(int64_t through, const LogEnd& end) noexcept {
  const int64_t reached = through < end.last_ever() ? through : end.last_ever();
  return reached > end.trimmed ? reached : end.trimmed;
}

EntryVerdict judge_entry(int64_t idx, const LogEnd& end, const Place& place, int64_t epoch,
                         bool identical_repeat) noexcept {
  const auto refuse = [](const Reason& reason) {
    return EntryVerdict{EntryAction::refuse, &reason};
  };
  if (idx <= end.trimmed) {
    return refuse(reasons::below_trim);
  }
  if (!place_matters(idx, end) || !place.taken) {
    return {EntryAction::store, nullptr};
  }
  if (!place.same_bytes) {
    return refuse(reasons::other_bytes);
  }
  if (place.epoch != epoch && !identical_repeat) {
    return refuse(reasons::other_epoch);
  }
  return {EntryAction::repeat, nullptr};
}

const Reason* judge_expected_last(int64_t expected, const LogEnd& end, bool all_repeats) noexcept {
  return all_repeats || expected == end.last_ever() ? nullptr : &reasons::not_the_last;
}

const Reason* judge_all_new(int64_t count, int64_t fresh) noexcept {
  return fresh == count || !layer(Layer::only_new) ? nullptr : &reasons::not_new;
}

namespace {

bool is_white_space(char c) noexcept { return c == ' ' || c == '\t' || c == '\n' || c == '\r'; }

bool is_digit(char c) noexcept { return c >= '0' && c <= '9'; }

}  // namespace

void IdxArray::skip_white_space() noexcept {
  while (!rest_.empty() && is_white_space(rest_.front())) rest_.remove_prefix(1);
}

// Takes the one-character token if it is what comes next.
bool IdxArray::take(char token) noexcept {
  skip_white_space();
  if (rest_.empty() || rest_.front() != token) return false;
  rest_.remove_prefix(1);
  return true;
}

// Takes an integer, bare or quoted. Escapes need no rule: a backslash is no digit.
bool IdxArray::take_element(int64_t* value) noexcept {
  const bool quoted = take('"');
  size_t length = 0;
  while (length < rest_.size() && is_digit(rest_[length])) ++length;
  const ParsedNumber number = parse_decimal(std::string_view(rest_.data(), length));
  if (!number.ok) return false;
  rest_.remove_prefix(length);
  if (quoted) {
    // No white space belongs to the string, so its end is looked for without skipping any.
    if (rest_.empty() || rest_.front() != '"') return false;
    rest_.remove_prefix(1);
  }
  *value = number.value;
  return true;
}

Step IdxArray::fail() noexcept {
  last_ = Step::fault;
  return last_;
}

// After the closing bracket nothing but white space may stand.
Step IdxArray::close() noexcept {
  skip_white_space();
  last_ = rest_.empty() ? Step::end : Step::fault;
  return last_;
}

Step IdxArray::next(int64_t* value) noexcept {
  if (last_ != Step::value) return last_;
  if (expect_ == Expect::open_bracket) {
    if (!take('[')) return fail();
    expect_ = Expect::element;
    if (take(']')) return close();
  } else if (expect_ == Expect::end_of_text) {
    return close();
  }
  int64_t element = 0;
  if (!take_element(&element)) return fail();
  // What follows belongs to the verdict on the element: 1.5 and 1e3 must not pass as 1 first.
  if (take(',')) {
    expect_ = Expect::element;
  } else if (take(']')) {
    expect_ = Expect::end_of_text;
  } else {
    return fail();
  }
  *value = element;
  return Step::value;
}

Step FramedPayloads::next(std::string_view* payload) noexcept {
  if (failed_) return Step::fault;
  if (rest_.empty()) return Step::end;
  if (rest_.size() < payload_header_size) {
    failed_ = true;
    return Step::fault;
  }
  size_t length = 0;
  for (size_t i = 0; i < payload_header_size; ++i) {
    length = length << 8 | static_cast<unsigned char>(rest_[i]);
  }
  // Compared by subtraction: a sum could wrap where size_t has 32 bits.
  if (length > rest_.size() - payload_header_size) {
    failed_ = true;
    return Step::fault;
  }
  *payload = std::string_view(rest_.data() + payload_header_size, length);
  rest_.remove_prefix(payload_header_size + length);
  return Step::value;
}

}  // namespace fence

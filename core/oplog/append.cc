#include "core/oplog/append.h"

#include "core/base/layer.h"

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

}  // namespace fence

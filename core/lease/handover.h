// The latest handover of a key: an acquire or campaign that took it, or a release or depose that
// left it without an owner. No write reads it, so it is stored apart from the record.
#ifndef FENCE_CORE_HANDOVER_H
#define FENCE_CORE_HANDOVER_H

#include "core/lease/lease.h"

namespace fence {

// For how long an uncommitted depose is not evicted.
constexpr int64_t depose_honoured_ms = 30000;

// What an owner or waiter says of itself, for operators. An empty one is shown as NULL.
class Label {
 public:
  Label() = default;
  // Cuts a text of more than longest_name bytes, which only a damaged row can have.
  explicit Label(std::string_view text) noexcept;
  std::string_view view() const noexcept { return {bytes_, size_}; }

 private:
  char bytes_[longest_name];
  size_t size_ = 0;
};

struct Handover {
  int64_t epoch = unfenced_epoch;
  int64_t at_ms = 0;  // by the wall clock
  bool released = false;
  Label label;  // of the owner

  // False once a claim at a chosen epoch or a delete has changed the record.
  bool describes(const Record& record) const noexcept;
};

// Whether fence_depose with this argument `epoch` applies to the key.
bool may_depose(const Record& record, const Maybe<int64_t>& epoch) noexcept;

// For the log, after who did it. ended_epoch is unknown if the key had no owner.
void put_deposed(std::string_view ns, std::string_view key, const Maybe<int64_t>& ended_epoch,
                 TextSink* out) noexcept;

// Whether fence_purge removes a key that was not deleted. An expired lease is not enough, because
// its owner may still write. last_idx is the highest ever stored, or -1.
bool may_purge_released(const Record& record, const Handover& handover, int64_t cutoff_ms,
                        int64_t last_idx) noexcept;

namespace reasons {
extern const Reason bad_label;  // %f: what is wrong with it
}  // namespace reasons

}  // namespace fence

#endif

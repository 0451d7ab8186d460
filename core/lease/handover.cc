#include "core/lease/handover.h"

#include <algorithm>

#include "core/base/escape.h"
#include "core/base/layer.h"

namespace fence {

namespace reasons {
const Reason bad_label = {Code::out_of_range, "label %f",
                          "pass at most 255 bytes of text, such as host:pid, or NULL"};
}  // namespace reasons

// string_view::copy would need libstdc++, which the extensions do not link.
Label::Label(std::string_view text) noexcept : size_(std::min(text.size(), sizeof bytes_)) {
  std::copy_n(text.data(), size_, bytes_);
}

bool Handover::describes(const Record& record) const noexcept {
  return record.epoch == epoch &&
         record.state == (released ? RecordState::ownerless : RecordState::live);
}

bool may_depose(const Record& record, const Maybe<int64_t>& epoch) noexcept {
  return !epoch.known || epoch.value == record.epoch || !layer(Layer::depose_epoch);
}

void put_deposed(std::string_view ns, std::string_view key, const Maybe<int64_t>& ended_epoch,
                 TextSink* out) noexcept {
  out->put("called fence_depose for key ");
  put_quoted(key, out);
  out->put(" in namespace ");
  put_quoted(ns, out);
  if (ended_epoch.known) {
    out->put(", which was owned at epoch ");
    out->put_number(ended_epoch.value);
  } else {
    out->put(", which had no owner");
  }
}

bool may_purge_released(const Record& record, const Handover& handover, int64_t cutoff_ms,
                        int64_t last_idx) noexcept {
  return handover.released && handover.describes(record) && handover.at_ms <= cutoff_ms &&
         (last_idx < 0 || !layer(Layer::purge_keeps_logs));
}

}  // namespace fence

#include "core/lease/campaign.h"

#include <algorithm>
#include <cstdlib>

#include "core/base/layer.h"

namespace fence {

namespace reasons {
const Reason bad_campaign_lease_ms = {Code::out_of_range,
                                      "lease_ms must be an integer from 100 to 86400000",
                                      "pass the lease duration in milliseconds"};
}  // namespace reasons

const Reason* judge_campaign_lease_ms(int64_t lease_ms) noexcept {
  return lease_ms != 0 && judge_lease_ms(lease_ms) == nullptr ? nullptr
                                                              : &reasons::bad_campaign_lease_ms;
}

int64_t free_for_ms(const Record& record, const KeyLease& lease, const LeaseClock& clock,
                    const Maybe<int64_t>& changed_ago_ms) noexcept {
  if (const Maybe<int64_t> end_ms = lease_end_ms(record, lease, clock); end_ms.known) {
    return clock.now_ms - std::clamp(end_ms.value, int64_t{0}, clock.now_ms);
  }
  return changed_ago_ms.known ? std::abs(changed_ago_ms.value) : passed_after_ms;
}

// A negative silence means that the clock was set back. The place must still expire.
bool place_counts(int64_t silent_ms, int64_t free_ms) noexcept {
  const bool passes = free_ms >= passed_after_ms && layer(Layer::passes_silent);
  return std::abs(silent_ms) < (passes ? passed_after_ms : place_lasts_ms);
}

CampaignStep judge_poll(const Poll& poll) noexcept {
  if (poll.owns) {
    // The commit of a renewal would have to wait for the open claim.
    return poll.claim_is_open ? judge_waiting(poll) : CampaignStep::renew;
  }
  return poll.remaining_ms == 0 && !poll.is_behind ? CampaignStep::take : judge_waiting(poll);
}

CampaignStep judge_waiting(const Poll& poll) noexcept {
  // Behind an open claim the key counts as free, so later callers would pass a silent place.
  const bool held = poll.free_ms == still_held;
  const int64_t quiet_ms = !held                       ? free_refresh_ms
                           : layer(Layer::quiet_polls) ? held_refresh_ms
                                                       : 0;
  const bool is_fresh = poll.silent_ms.known && std::abs(poll.silent_ms.value) < quiet_ms;
  return is_fresh ? CampaignStep::wait : CampaignStep::write_place;
}

bool is_repeated_campaign(const Record& record, const WriterHash& writer) noexcept {
  return record.state == RecordState::live && !record.outdated && record.writer == writer &&
         layer(Layer::campaign_repeats);
}

void put_campaign_members(const CampaignResult& result, JsonText* json) noexcept {
  if (result.owned) {
    json->put("\"owned\":true,\"epoch\":");
    json->put_number_or_null(result.epoch);
    json->put(",\"last\":");
    json->put_number_or_null(result.last);
  } else {
    json->put("\"owned\":false,\"position\":");
    json->put_integer(result.position);
  }
  json->put(",\"remaining_ms\":");
  json->put_integer(result.remaining_ms);
  if (!result.owned) {
    json->put(",\"label\":");
    result.label.view().empty() ? json->put("null") : json->put_name(result.label.view());
    json->put(result.failover ? ",\"failover\":true" : "");
  }
}

void put_campaign(const CampaignResult& result, JsonText* json) noexcept {
  json->put("{");
  put_campaign_members(result, json);
  json->put("}");
}

}  // namespace fence

// Campaigns: callers that wait for a key by polling, each with a stored place in the key's line.
// The line decides only whose turn it is. Losing it, or a wrong clock, cannot let two owners write.
#ifndef FENCE_CORE_CAMPAIGN_H
#define FENCE_CORE_CAMPAIGN_H

#include "core/lease/handover.h"

namespace fence {

// How long a place lasts after it was last written.
constexpr int64_t place_lasts_ms = 30000;
// A waiter is passed once the key has been free, and the waiter silent, for this long.
constexpr int64_t passed_after_ms = 2000;
// How often a poll writes its place. Each write uses up a transaction ID, so that is rare while
// the key is held. Once it is free, a waiter must show that it is alive.
constexpr int64_t held_refresh_ms = 10000;
constexpr int64_t free_refresh_ms = 500;

// In place of how long a key has been free.
constexpr int64_t still_held = -1;

// As judge_lease_ms, but without 0: an owner without a lease would end the wait for nothing.
const Reason* judge_campaign_lease_ms(int64_t lease_ms) noexcept;

// How long a key has been free, given that no lease runs. changed_ago_ms is the time since its last
// handover or delete. If nothing tells, as after a claim at a chosen epoch, it counts as long ago.
int64_t free_for_ms(const Record& record, const KeyLease& lease, const LeaseClock& clock,
                    const Maybe<int64_t>& changed_ago_ms) noexcept;

// Whether a place that was last written silent_ms ago keeps later callers waiting.
bool place_counts(int64_t silent_ms, int64_t free_ms) noexcept;

// Whether a campaign by this writer has already won.
bool is_repeated_campaign(const Record& record, const WriterHash& writer) noexcept;

// What a poll has found. An engine leaves out what cannot happen on it.
struct Poll {
  bool owns = false;           // is_repeated_campaign(), and this transaction has not released
  bool claim_is_open = false;  // in another session, whose commit may end that ownership
  int64_t remaining_ms = 0;    // of the owner's lease
  int64_t free_ms = still_held;
  bool is_behind = false;    // a campaign or a caller of fence_acquire comes first
  Maybe<int64_t> silent_ms;  // of its own place, if it has one
};

enum class CampaignStep : unsigned char {
  renew,        // it has won before: renews the lease and leaves the line
  take,         // leaves the line and takes the key at the next epoch
  write_place,  // joins the line, or shows that it is still there
  wait,         // writes nothing
};

CampaignStep judge_poll(const Poll& poll) noexcept;
// The last two steps, also for a poll that could not lock the key.
CampaignStep judge_waiting(const Poll& poll) noexcept;

struct CampaignResult {
  bool owned = false;
  int64_t remaining_ms = 0;  // of the owner's lease
  // If it has won:
  int64_t epoch = 0;
  LastIdx last;
  // Otherwise:
  int64_t position = 0;   // from 1
  Label label;            // of the owner
  bool failover = false;  // remaining_ms is the wait for a lease that may have been lost

  static CampaignResult won(int64_t epoch, const LastIdx& last, int64_t remaining_ms) noexcept {
    return {true, remaining_ms, epoch, last, 0, {}};
  }
  static CampaignResult waiting(int64_t position, int64_t remaining_ms,
                                const Label& label) noexcept {
    return {false, remaining_ms, 0, {}, position, label};
  }
};

// The result of fence_campaign, and the same without its braces.
void put_campaign(const CampaignResult& result, JsonText* json) noexcept;
void put_campaign_members(const CampaignResult& result, JsonText* json) noexcept;

namespace reasons {
extern const Reason bad_campaign_lease_ms;
}  // namespace reasons

}  // namespace fence

#endif

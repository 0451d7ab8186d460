// One poll of a campaign for a key. In autocommit mode, a poll that has nothing to write takes no
// lock.
#ifndef FENCE_SQLITE_EXT_CAMPAIGN_H
#define FENCE_SQLITE_EXT_CAMPAIGN_H

#include "sqlite_ext/lease/takeover.h"

namespace fence {

class Campaign {
 public:
  // Reads the arguments namespace, key and writer.
  explicit Campaign(SqlCall& call);
  // Reads the arguments lease_ms and label from `first` on, if the call has that many.
  void read_terms(int first);

  // Asks `is_candidate` after each read of the key, and calls `won` after a win. Both run under the
  // lock that takes the key, so what the first has read still holds in the second, and what that
  // writes commits with the epoch. Neither is called after a failure.
  void poll(FunctionRef<bool()> is_candidate, FunctionRef<void()> won);
  // Gives up the place or the key, if the poll found that the writer has either.
  void withdraw();

  const LogName& name() const { return key_.name(); }
  const LogState& log() const { return key_.log; }
  // It is valid after a win.
  OwnerCall owner() const { return {name(), {key_.log.record.epoch, writer_}}; }
  CampaignResult result() const;

 private:
  bool wins() const { return step_ == CampaignStep::renew || step_ == CampaignStep::take; }
  // A new run is flushed, so that leases from before it expire.
  bool must_flush() const { return wins() || (is_candidate_ && !key_.state.run_recorded()); }

  CampaignStep choose_step() const;
  void read_key(FunctionRef<bool()> is_candidate);
  void repeat();
  void keep_place();
  void write();

  SqlCall& call_;
  // These two are in the order of their arguments.
  Takeover key_;
  WriterHash writer_;
  int64_t lease_ms_ = default_key_lease_ms;
  std::string_view label_;
  // These two come from the latest read of the key.
  bool is_candidate_ = false;
  CampaignStep step_ = CampaignStep::wait;
};

}  // namespace fence

#endif

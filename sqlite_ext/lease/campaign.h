// One poll of a campaign for a key. In autocommit mode, a poll that has nothing to write takes no
// lock.
#ifndef FENCE_SQLITE_EXT_CAMPAIGN_H
#define FENCE_SQLITE_EXT_CAMPAIGN_H

#include "sqlite_ext/lease/takeover.h"

namespace fence {

class Campaign {
 public:
  explicit Campaign(Connection* connection) noexcept : connection_(connection), key_(name_) {}

  // The arguments namespace, key and writer.
  bool read_candidate(sqlite3_value** values, Failure* failure) noexcept;
  // The arguments lease_ms and label, if the call has that many.
  bool read_terms(int count, sqlite3_value** values, Failure* failure) noexcept;

  // Calls admit(bool* is_candidate, Failure*) after each read of the key, and won(Failure*) after a
  // win. Both run under the lock that takes the key, so what admit has read still holds in won, and
  // what won writes commits with the epoch.
  template <typename Admit, typename Won>
  bool poll(Admit admit, Won won, Failure* failure) noexcept;
  // Gives up the place or the key, if the poll found that the writer has either.
  bool withdraw(Failure* failure) noexcept;

  const LogName& name() const noexcept { return name_; }
  const LogState& log() const noexcept { return key_.log; }
  // After a win.
  OwnerCall owner() const noexcept { return {name_, {key_.log.record.epoch, writer_}}; }
  CampaignResult result() const noexcept;

 private:
  CampaignStep choose_step() const noexcept;
  bool wins() const noexcept { return step_ == CampaignStep::renew || step_ == CampaignStep::take; }
  // A new run is flushed, so that leases from before it expire.
  bool must_flush() const noexcept {
    return wins() || (is_candidate_ && !key_.state.run_recorded());
  }

  bool repeat(Failure* failure) noexcept;
  bool keep_place(Failure* failure) noexcept;
  bool write(bool can_flush, WriteProgress* progress, Failure* failure) noexcept;

  Connection* connection_;
  LogName name_;
  WriterHash writer_{};
  int64_t lease_ms_ = default_key_lease_ms;
  std::string_view label_;
  Takeover key_;
  // As of the latest read of the key.
  bool is_candidate_ = false;
  CampaignStep step_ = CampaignStep::wait;
};

template <typename Admit, typename Won>
bool Campaign::poll(Admit admit, Won won, Failure* failure) noexcept {
  LockWatch& lock_watch = connection_->lock_watch;
  const auto read_key = [&](Failure* refused) {
    if (!key_.read(connection_, {0, writer_, 0, lock_watch.taken_until_ms()}, refused) ||
        !admit(&is_candidate_, refused)) {
      return false;
    }
    step_ = choose_step();
    return true;
  };
  const auto run_once = [&](bool can_flush) {
    const auto write_locked = [&](WriteProgress* progress, Failure* refused) {
      lock_watch.have(boot_ms());
      return read_key(refused) && write(can_flush, progress, refused) && (!wins() || won(refused));
    };
    lock_watch.ask(boot_ms());
    return run_write(
        connection_, [](Failure*) { return true; }, write_locked, failure, OnRefusal::go_on);
  };
  // A transaction takes the lock first, because a snapshot that has become old cannot write.
  if (in_transaction(connection_->db)) {
    return run_once(true);
  }
  if (!read_key(failure)) {
    return false;
  }
  if (must_flush()) {
    const DurableCommit durable(connection_, failure);
    return durable.ready() && run_once(true);
  }
  return step_ == CampaignStep::wait || flush_if_needed(connection_, run_once, failure);
}

}  // namespace fence

#endif

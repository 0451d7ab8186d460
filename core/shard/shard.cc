#include "core/shard/shard.h"

#include "core/base/layer.h"

namespace fence {

namespace reasons {
const Reason stale_shard = {
    Code::stale_epoch,
    "epoch %e is asserted, shard %h is already at epoch %s, owned by writer %w%a",
    "this process lost the shard: drop its keys, and take what executor_renew answers"};
const Reason stale_ownerless_shard = {
    Code::stale_epoch,
    "epoch %e is asserted, nobody owns shard %h and its epochs up to %s are used up",
    "this process lost the shard: call executor_register, and take what it answers"};
const Reason shard_never_owned = {
    Code::ahead_of_record, "epoch %e is asserted, and shard %h never had an owner",
    "call executor_register first: an epoch of a shard is what it answers"};
const Reason left_shard = {
    Code::stale_epoch, "epoch %e is asserted, this writer itself owns shard %h anew, at epoch %s",
    "take the epoch that executor_renew answers, and claim the keys of the shard at it"};
const Reason ahead_of_shard = {
    Code::ahead_of_record, "epoch %e is asserted, shard %h is only at epoch %s",
    "take the epoch that executor_renew answers; one from elsewhere does not count here"};
const Reason shard_of_other = {
    Code::other_writer, "epoch %s of shard %h is held by another writer, %w%a",
    "this process does not own the shard: send the work to who does, or register"};
const Reason shard_ownerless = {Code::other_writer,
                                "nobody owns shard %h, whose epochs up to %s are used up",
                                "call executor_register: the next owner gets a higher epoch"};
const Reason outdated_shard = {
    Code::lineage_changed,
    "epoch %s of shard %h was minted before a failover, a restore or a copy of the database",
    "call executor_renew, which mints a new one, and claim the keys of the shard at it"};
const Reason floor_at_ceiling = {
    Code::configuration,
    "a key of this namespace was deleted at the last epoch there is, and no shard could get "
    "another",
    "lower it by fence_reset before it is purged; a namespace where it was is bound no more"};
const Reason shard_not_asserted = {
    Code::not_asserted, "this transaction has not asserted shard %h, whose key a row of %f has",
    "call fence_assert_shard in the transaction before the row is changed%u"};
}  // namespace reasons

bool can_mint(const Shard& shard) noexcept { return shard.seen < INT64_MAX; }

bool mint(Shard* shard) noexcept {
  if (!can_mint(*shard)) {
    return false;
  }
  shard->epoch = ++shard->seen;
  shard->changed = true;
  return true;
}

bool is_sound_evidence(int64_t epoch) noexcept { return epoch >= 0 && epoch <= int64_t{1} << 62; }

bool is_news(const Shard& shard, int64_t claimed) noexcept {
  return is_sound_evidence(claimed) && claimed > shard.seen;
}

bool is_news(const Shard& shard, const Conflict& conflict) noexcept {
  // What the shard has seen is known without the report, however high it is.
  return (is_sound_evidence(conflict.epoch) || conflict.epoch <= shard.seen) && can_mint(shard) &&
         (conflict.epoch > shard.epoch || (conflict.epoch == shard.epoch && conflict.other_writer));
}

void note_recorded(int64_t epoch, Shard* shard) noexcept {
  if (epoch > shard->seen) {
    shard->seen = epoch;
    shard->changed = true;
  }
  if (epoch >= 0 && epoch >= shard->epoch && shard->owner != no_executor) {
    mint(shard);
  }
}

const Reason* judge_floor_in_space(int64_t floor) noexcept {
  return floor < INT64_MAX - 1 ? nullptr : &reasons::floor_at_ceiling;
}

void note_claimed(int64_t claimed, Shard* shard) noexcept {
  if (is_news(*shard, claimed)) {
    shard->seen = claimed;
    shard->changed = true;
  }
}

void note_conflict(const Conflict& conflict, Shard* shard) noexcept {
  if (is_news(*shard, conflict)) {
    if (conflict.epoch > shard->seen) {
      shard->seen = conflict.epoch;
    }
    mint(shard);
  }
}

const Reason* judge_shard(const Record& stored, const Claimant& claimant) noexcept {
  if (stored.state == RecordState::none) {
    return &reasons::shard_never_owned;
  }
  if (stored.epoch < 0) {
    return &reasons::impossible_epoch;
  }
  if (stored.outdated) {
    return &reasons::outdated_shard;
  }
  if (claimant.epoch < stored.epoch && layer(Layer::shard_epoch_check)) {
    return stored.state == RecordState::ownerless ? &reasons::stale_ownerless_shard
           : claimant.writer == stored.writer     ? &reasons::left_shard
                                                  : &reasons::stale_shard;
  }
  if (claimant.epoch > stored.epoch && layer(Layer::shard_epoch_check)) {
    return &reasons::ahead_of_shard;
  }
  if (stored.state == RecordState::ownerless && layer(Layer::shard_writer_check)) {
    return &reasons::shard_ownerless;
  }
  return claimant.writer == stored.writer || !layer(Layer::shard_writer_check)
             ? nullptr
             : &reasons::shard_of_other;
}

Refusal shard_refusal(const Reason* reason, const Record& stored, const ShardName& name,
                      const Claimant& claimant) noexcept {
  Refusal refusal = ownership_refusal(reason, stored, claimant);
  refusal.space = name.space;
  refusal.shard = name.shard;
  refusal.address = name.address;
  return refusal;
}

}  // namespace fence

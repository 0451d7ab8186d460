#include "core/state/ownership.h"

#include "core/base/layer.h"

namespace fence {

namespace {

// Nobody chooses an epoch there.
constexpr const char* take_from_shard =
    "stop work on the key, and use the shards and epochs that executor_renew returns";
// The same where its own owner has used it up, and gets the next one if it asks.
constexpr const char* ask_for_next =
    "report the shard in the \"fenced\" argument of executor_renew, with other_writer set to true, "
    "to get a higher epoch";

}  // namespace

namespace reasons {
const Reason stale_claim = {
    Code::stale_epoch,
    "cannot claim %k at epoch %e because it is already owned at epoch %s (writer %w)",
    "stop work on the key, or claim an epoch above %s to take it over", take_from_shard};
const Reason claim_below_floor = {Code::stale_epoch,
                                  "cannot claim %k at epoch %e because it was deleted at epoch %s",
                                  "claim an epoch above %s", ask_for_next};
const Reason claim_below_namespace_floor = {
    Code::stale_epoch,
    "cannot claim %k at epoch %e because keys in its namespace were purged up to epoch %s",
    "claim an epoch above %s", ask_for_next};
const Reason claimed_by_other = {
    Code::other_writer,
    "cannot claim %k at epoch %s because another writer (%w) owns it at that epoch",
    "stop work on the key, and give each owner a higher epoch than the last", take_from_shard};
const Reason stale_write = {Code::stale_epoch,
                            "%k is now owned at epoch %s (writer %w), but the caller used epoch %e",
                            "stop work on the key; to own it again, call fence_acquire or claim an "
                            "epoch above %s with a new writer",
                            take_from_shard};
const Reason left_epoch = {
    Code::stale_epoch,
    "%k is now owned by the same writer at epoch %s, but the caller used epoch %e",
    "use epoch %s if this process made that claim; otherwise give each process its own writer"};
const Reason written_by_other = {Code::other_writer,
                                 "%k is owned at epoch %s by another writer (%w)",
                                 "pass the writer that owns the key, or take the key over with "
                                 "fence_acquire or a claim above epoch %s",
                                 take_from_shard};
const Reason never_claimed = {Code::no_record, "%k has never been claimed, or was removed",
                              "call fence_acquire or oplog_metadata_upsert first"};
const Reason key_deleted = {Code::no_record, "%k was deleted at epoch %s",
                            "call fence_acquire or claim an epoch above %s to create the key again",
                            take_from_shard};
const Reason key_ownerless = {Code::no_record,
                              "%k has no owner because it was deposed, released or deleted, and "
                              "its epochs up to %s are used up",
                              "call fence_acquire or claim an epoch above %s", take_from_shard};
const Reason claim_below_used = {
    Code::stale_epoch,
    "cannot claim %k at epoch %e because its epochs up to %s are used up, although it has no owner",
    "claim an epoch above %s", ask_for_next};
const Reason nothing_to_reset = {Code::no_record, "%k has never been claimed, or was removed",
                                 "check the namespace and key in oplog_status"};
const Reason reset_not_lower = {
    Code::out_of_range,
    "cannot reset %k to epoch %e because that is not below its current epoch %s",
    "pass a lower epoch, or claim the key to raise its epoch"};
const Reason outdated_claim = {
    Code::lineage_changed,
    "%k was claimed at epoch %s before a failover, restore or copy of the database",
    "call fence_acquire or claim an epoch above %s", take_from_shard};
const Reason ahead_of_record = {Code::ahead_of_record,
                                "%k is only at epoch %s, but the caller used epoch %e",
                                "claim the epoch before using it; if you did, check whether a "
                                "restore or failover lost the claim"};
const Reason two_epochs = {
    Code::configuration,
    "cannot use epoch %e for %k because this transaction already used epoch %s",
    "use only one epoch per key in a transaction"};
const Reason impossible_epoch = {Code::corrupt, "ownership record of %k has the invalid epoch %s",
                                 "restore the ownership record from a backup"};
const Reason claim_in_transaction = {Code::configuration,
                                     "this function must be called outside a transaction block",
                                     "call it once, as a separate statement in autocommit mode, so "
                                     "that a stalled client cannot block other writers"};
}  // namespace reasons

bool is_nobody(const WriterHash& writer) noexcept { return writer == nobody.writer; }

Record record_of_row(int64_t epoch, const WriterHash& writer, bool deleted) noexcept {
  if (is_nobody(writer) && epoch == unfenced_epoch) {
    return {};
  }
  Record record;
  record.epoch = epoch;
  record.writer = writer;
  record.state = deleted             ? RecordState::deleted
                 : is_nobody(writer) ? RecordState::ownerless
                                     : RecordState::live;
  return record;
}

ClaimVerdict judge_claim(const Record& record, int64_t floor, const Claimant& claimant) noexcept {
  const auto refuse = [](const Reason& reason) {
    return ClaimVerdict{ClaimAction::refuse, &reason};
  };
  if (record.state == RecordState::none) {
    return claimant.epoch > floor ? ClaimVerdict{ClaimAction::take, nullptr}
                                  : refuse(reasons::claim_below_namespace_floor);
  }
  if (record.epoch < 0) {
    return refuse(reasons::impossible_epoch);
  }
  if (claimant.epoch > record.epoch || !layer(Layer::claim_check)) {
    return {ClaimAction::take, nullptr};
  }
  if (record.state == RecordState::deleted) {
    return refuse(reasons::claim_below_floor);
  }
  if (record.state == RecordState::ownerless) {
    return refuse(reasons::claim_below_used);
  }
  if (claimant.epoch < record.epoch) {
    return refuse(reasons::stale_claim);
  }
  if (record.outdated) {
    return refuse(reasons::outdated_claim);
  }
  return claimant.writer == record.writer ? ClaimVerdict{ClaimAction::reopen, nullptr}
                                          : refuse(reasons::claimed_by_other);
}

bool is_refused_claim(const Refusal& refusal) noexcept {
  return refusal.code() == Code::stale_epoch || refusal.code() == Code::other_writer ||
         refusal.code() == Code::ahead_of_record;
}

const Reason* judge_owner(const Record& record, const Claimant& claimant) noexcept {
  if (claimant.unfenced()) {
    return nullptr;
  }
  if (record.state == RecordState::none) {
    return &reasons::never_claimed;
  }
  if (record.epoch < 0) {
    return &reasons::impossible_epoch;
  }
  if (record.state == RecordState::live && record.outdated) {
    return &reasons::outdated_claim;
  }
  if (record.state == RecordState::deleted) {
    return &reasons::key_deleted;
  }
  if (record.state == RecordState::ownerless) {
    return &reasons::key_ownerless;
  }
  if (layer(Layer::epoch_check) && claimant.epoch < record.epoch) {
    // A process that has itself claimed a higher epoch must not be advised to stop.
    return claimant.writer == record.writer ? &reasons::left_epoch : &reasons::stale_write;
  }
  if (layer(Layer::epoch_check) && claimant.epoch > record.epoch) {
    return &reasons::ahead_of_record;
  }
  if (layer(Layer::writer_check) && claimant.writer != record.writer) {
    return &reasons::written_by_other;
  }
  return nullptr;
}

DeleteVerdict judge_delete(const Record& record, bool lives, const Claimant& claimant) noexcept {
  const bool own = record.epoch == claimant.epoch && record.writer == claimant.writer;
  if (!lives && (claimant.unfenced() || (record.state == RecordState::deleted && own))) {
    return {DeleteAction::nothing, nullptr};
  }
  const Reason* refusal = judge_owner(record, claimant);
  return {refusal == nullptr ? DeleteAction::remove : DeleteAction::refuse, refusal};
}

const Reason* judge_reset(const Record& record, int64_t epoch) noexcept {
  if (record.state == RecordState::none) {
    return &reasons::nothing_to_reset;
  }
  if (record.epoch < 0) {
    return &reasons::impossible_epoch;
  }
  return epoch < record.epoch ? nullptr : &reasons::reset_not_lower;
}

const Reason* judge_same_epoch(int64_t earlier, int64_t asserted) noexcept {
  return !layer(Layer::one_epoch) || earlier == asserted ? nullptr : &reasons::two_epochs;
}

Refusal ownership_refusal(const Reason* reason, const Record& record,
                          const Claimant& claimant) noexcept {
  const auto known = [](const WriterHash& writer) {
    return is_nobody(writer) ? Maybe<WriterHash>() : Maybe<WriterHash>(writer);
  };
  Refusal refusal;
  refusal.reason = reason;
  refusal.in_space = record.in_space;
  if (!claimant.unfenced()) {
    refusal.asserted_epoch = claimant.epoch;
    refusal.asserted_writer = known(claimant.writer);
  }
  if (record.state != RecordState::none) {
    refusal.stored_epoch = record.epoch;
    refusal.stored_writer = known(record.writer);
  }
  const bool is_claim = reason == &reasons::stale_claim || reason == &reasons::claim_below_floor ||
                        reason == &reasons::claim_below_used ||
                        reason == &reasons::claim_below_namespace_floor;
  if (is_claim || refusal.code() == Code::no_record) {
    refusal.deleted = record.state == RecordState::deleted;
  }
  return refusal;
}

Refusal claim_refusal(const Reason* reason, const Record& record, int64_t floor,
                      const Claimant& claimant) noexcept {
  Refusal refusal = ownership_refusal(reason, record, claimant);
  if (reason == &reasons::claim_below_namespace_floor) {
    refusal.stored_epoch = floor;
  }
  return refusal;
}

void put_owned(const LastIdx& last, JsonText* json) noexcept {
  json->put("{\"owned\":true,\"last\":");
  json->put_number_or_null(last);
  json->put("}");
}

void put_not_owned(const Refusal& refusal, JsonText* json) noexcept {
  json->put("{\"owned\":false,");
  json->put_members(refusal);
  json->put("}");
}

void put_claimed_key(std::string_view key, const LastIdx& last, JsonText* json) noexcept {
  json->next_element();
  json->put("{\"key\":");
  json->put_name(key);
  json->put(",\"last\":");
  json->put_number_or_null(last);
  json->put("}");
}

}  // namespace fence

#include "core/lease/lease.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "core/base/layer.h"
#include "core/hash/siphash.h"

namespace fence {

namespace reasons {
const Reason bad_key_lease_ms = {
    Code::out_of_range, "lease_ms must be 0 or an integer from 100 to 86400000",
    "pass the lease duration in milliseconds, or 0 to let the next caller take over immediately"};
const Reason bad_lock_lease_ms = {
    Code::out_of_range, "lease_ms must be an integer from 100 to 86400000",
    "pass the longest time in milliseconds that the transaction needs, or leave it out for 30 s"};
const Reason lock_outside = {
    Code::configuration,
    "cannot lock %k outside a transaction block, because the lock would end with this statement",
    "run BEGIN before the lock, and COMMIT after the reads and writes that it protects"};
const Reason bad_lease_wait_ms = {
    Code::out_of_range, "wait_ms must be an integer from 0 to 86400000",
    "pass the longest time to wait in milliseconds, or 0 for no wait"};
}  // namespace reasons

namespace {

const Reason lease_running = {Code::contended, "%k is leased to writer %w for another %n ms",
                              "pass a longer wait_ms, or retry later"};
const Reason being_claimed = {Code::contended,
                              "another session is claiming %k or is first in line for it",
                              "pass a longer wait_ms, or retry later"};
const Reason acquire_in_space = {
    Code::configuration, "cannot acquire %k because its namespace is bound to a shard space",
    "claim the key with oplog_metadata_upsert at the epoch of its shard"};
const Reason epochs_used_up = {Code::capacity, "%k has reached the highest possible epoch",
                               "lower its epoch with fence_reset"};

bool same_owner(const Claimant& left, const Claimant& right) noexcept {
  return left.epoch == right.epoch && left.writer == right.writer;
}

}  // namespace

const Reason* judge_lease_ms(int64_t lease_ms) noexcept {
  const bool in_range = lease_ms >= least_key_lease_ms && lease_ms <= most_key_lease_ms;
  return in_range || lease_ms == 0 ? nullptr : &reasons::bad_key_lease_ms;
}

const Reason* judge_lock_lease_ms(int64_t lease_ms) noexcept {
  return lease_ms != 0 && judge_lease_ms(lease_ms) == nullptr ? nullptr
                                                              : &reasons::bad_lock_lease_ms;
}

const Reason* judge_lease_wait_ms(int64_t wait_ms) noexcept {
  return wait_ms >= 0 && wait_ms <= most_key_lease_ms ? nullptr : &reasons::bad_lease_wait_ms;
}

Maybe<int64_t> lease_end_ms(const Record& record, const KeyLease& lease,
                            const LeaseClock& clock) noexcept {
  if (record.state != RecordState::live ||
      !same_owner(lease.owner, {record.epoch, record.writer}) || !layer(Layer::lease_holds)) {
    return {};
  }
  // Bounded, so that a damaged row can neither overflow nor block the key for ever.
  const int64_t length_ms = std::clamp(lease.length_ms, int64_t{0}, most_key_lease_ms);
  const bool restarts = lease.run != clock.run && layer(Layer::lease_restart);
  return std::min(restarts ? clock.began_ms + length_ms : lease.deadline_ms,
                  clock.now_ms + length_ms);
}

int64_t lease_remaining_ms(const Record& record, const KeyLease& lease,
                           const LeaseClock& clock) noexcept {
  const Maybe<int64_t> end_ms = lease_end_ms(record, lease, clock);
  return end_ms.known && end_ms.value > clock.now_ms ? end_ms.value - clock.now_ms : 0;
}

KeyLease extend_lease(const Record& record, const KeyLease& lease, int64_t lease_ms,
                      const LeaseClock& clock) noexcept {
  const int64_t length_ms = std::max(lease_ms, lease_remaining_ms(record, lease, clock));
  return {{record.epoch, record.writer}, clock.run, clock.now_ms + length_ms, length_ms};
}

bool must_flush_lease(const KeyLease& before, const KeyLease& extended) noexcept {
  return !same_owner(before.owner, extended.owner) || extended.length_ms > before.length_ms;
}

bool may_release_key(Record record, const Claimant& claimant) noexcept {
  record.outdated = false;
  return judge_owner(record, claimant) == nullptr;
}

const Reason* judge_acquire_rule(const NamespaceRule& rule) noexcept {
  return rule.in_space ? &acquire_in_space : judge_owner_mode(rule.mode, true);
}

const Reason* mint_epoch(const Record& record, int64_t floor, int64_t* epoch) noexcept {
  if (record.state != RecordState::none && record.epoch < 0) {
    return &reasons::impossible_epoch;
  }
  const int64_t highest = std::max({record.epoch, floor, int64_t{0}});
  if (highest == INT64_MAX) {
    return &epochs_used_up;
  }
  *epoch = highest + 1;
  return nullptr;
}

MintedWriter mint_writer(const unsigned char (&random)[16]) noexcept {
  unsigned char uuid[sizeof random];
  std::memcpy(uuid, random, sizeof uuid);
  uuid[6] = (uuid[6] & 0x0f) | 0x40;  // version and variant: RFC 9562
  uuid[8] = (uuid[8] & 0x3f) | 0x80;
  MintedWriter writer{spell_uuid(uuid), {}};
  parse_writer(writer.text.text, &writer.hash);
  return writer;
}

MintedWriter lock_writer(const LockSecret& secret, std::string_view ns, std::string_view key,
                         int64_t epoch) noexcept {
  SipHash128 hash(secret.bytes);
  if (layer(Layer::writer_per_key)) {
    hash.add_text(ns);
    hash.add_text(key);
  }
  hash.add_u64(static_cast<uint64_t>(epoch));
  return mint_writer(hash.finish().bytes);
}

Maybe<MintedWriter> held_lock_writer(const Maybe<LockSecret>& secret, std::string_view ns,
                                     std::string_view key, const Record& record) noexcept {
  if (!secret.known || !layer(Layer::lock_repeats)) {
    return {};
  }
  const MintedWriter writer = lock_writer(secret.value, ns, key, record.epoch);
  return writer.hash == record.writer ? writer : Maybe<MintedWriter>();
}

int64_t further_lock_deadline(int64_t now_ms, int64_t lease_ms, int64_t age_ms) noexcept {
  const auto eighth_ms = static_cast<uint64_t>(std::clamp<int64_t>(age_ms / 8, 64, 65536));
  return (now_ms + lease_ms) | static_cast<int64_t>(std::bit_floor(eighth_ms) - 1);
}

Refusal lease_refusal(const Record& record, int64_t remaining_ms, std::string_view label) noexcept {
  Refusal refusal =
      ownership_refusal(remaining_ms > 0 ? &lease_running : &being_claimed, record, nobody);
  refusal.number = remaining_ms;
  refusal.remaining_ms = remaining_ms;
  refusal.label = label;
  return refusal;
}

void put_acquired(bool tried, int64_t epoch, const UuidText& writer, const LastIdx& last,
                  int64_t remaining_ms, JsonText* json) noexcept {
  json->put(tried ? "{\"owned\":true,\"epoch\":" : "{\"epoch\":");
  json->put_number_or_null(epoch);
  json->put(",\"writer\":");
  json->put_name(writer.text);
  json->put(",\"last\":");
  json->put_number_or_null(last);
  json->put(",\"remaining_ms\":");
  json->put_integer(remaining_ms);
  json->put("}");
}

void put_lease_renewed(int64_t remaining_ms, JsonText* json) noexcept {
  json->put("{\"remaining_ms\":");
  json->put_integer(remaining_ms);
  json->put("}");
}

void put_not_renewed(int64_t index, const char* sqlstate, JsonText* json) noexcept {
  json->next_element();
  json->put("{\"index\":");
  json->put_integer(index);
  json->put(",\"code\":\"");
  json->put(sqlstate);
  json->put("\"}");
}

}  // namespace fence

#include "core/delegation/membership.h"

#include <algorithm>

#include "core/base/layer.h"
#include "core/hash/ring_hash.h"

namespace fence {

namespace reasons {
const Reason no_membership = {
    Code::membership_epoch,
    "this database has no active membership, so it cannot grant record locks",
    "call membership_activate for the staged membership (the latest epoch is %n), or "
    "membership_install with a higher epoch"};
const Reason stale_membership = {
    Code::membership_epoch, "membership epoch is too low, as this database already has epoch %n",
    "pass an epoch above %n"};
const Reason other_membership = {
    Code::membership_epoch,
    "membership epoch %n has different homes or participants in this database",
    "compare the digests from membership_current() on all homes, then install a membership with a "
    "higher epoch"};
const Reason membership_differs = {
    Code::membership_epoch,
    "membership_epoch does not match the active membership, which has epoch %n",
    "call membership_current() again, and send the request to the home that home_of returns"};
const Reason not_staged = {Code::membership_epoch,
                           "requested membership epoch is not staged (the latest epoch is %n)",
                           "call membership_stage with that epoch on every home first"};
const Reason not_home = {Code::not_home, "%k belongs to home \"%m\", not to this database",
                         "send the request to that home"};
const Reason unknown_node = {Code::unknown_member, "node is not a participant in the membership",
                             "install a membership that lists the node in participants"};
const Reason node_missing = {Code::unknown_member,
                             "node is required because the membership lists its participants",
                             "pass this node's name in the argument \"node\""};
const Reason other_ring = {
    Code::configuration,
    "membership was stored by a version of Fence with a different hash or lock protocol",
    "run the same version of Fence on all homes, then install a new membership"};
}  // namespace reasons

namespace {

bool has_same_names(const Membership& left, const Membership& right) noexcept {
  return left.homes.packed() == right.homes.packed() && left.any_node == right.any_node &&
         left.participants.packed() == right.participants.packed();
}

MembershipVerdict refuse(const Reason& reason) noexcept {
  return {MembershipVerdict::Action::refuse, &reason};
}

MembershipVerdict accept(MembershipVerdict::Action action) noexcept { return {action, nullptr}; }

}  // namespace

std::string_view home_of(const NameList& homes, std::string_view scope,
                         std::string_view key) noexcept {
  std::string_view best;
  uint64_t best_score = 0;
  for (const std::string_view home : homes) {
    RingHash hash;
    hash.add_text(home);
    hash.add_text(scope);
    hash.add_text(key);
    const uint64_t score = hash.finish();
    if (best.empty() || score >= best_score) {  // in byte order: of equal ones the last counts
      best = home;
      best_score = score;
    }
  }
  return best;
}

Seal membership_digest(const Membership& membership) noexcept {
  const unsigned char key[16] = {'f', 'e', 'n', 'c', 'e', ' ', 'm', 'e',
                                 'm', 'b', 'e', 'r', 's', 'h', 'i', 'p'};
  SipHash128 hash(key);
  hash.add_u64(static_cast<uint64_t>(membership.ring));
  hash.add_u64(static_cast<uint64_t>(membership.protocol));
  hash.add_u64(static_cast<uint64_t>(membership.epoch));
  hash.add_text(membership.homes.packed());
  hash.add_u64(membership.any_node ? 1 : 0);
  hash.add_text(membership.participants.packed());
  return hash.finish();
}

DigestText spell_digest(const Membership& membership) noexcept {
  constexpr char digits[] = "0123456789abcdef";
  const Seal digest = membership_digest(membership);
  DigestText spelled;
  char* out = spelled.text;
  for (const unsigned char byte : digest.bytes) {
    *out++ = digits[byte >> 4];
    *out++ = digits[byte & 0xf];
  }
  *out = '\0';
  return spelled;
}

MembershipVerdict judge_stage(const Membership& stored, const Membership& wanted) noexcept {
  if (wanted.epoch > stored.epoch || !layer(Layer::membership_forward)) {
    return accept(MembershipVerdict::Action::replace);
  }
  if (wanted.epoch < stored.epoch) {
    return refuse(reasons::stale_membership);
  }
  if (has_same_names(stored, wanted)) {
    return accept(MembershipVerdict::Action::nothing);  // also where it is active already
  }
  return stored.active ? refuse(reasons::other_membership)
                       : accept(MembershipVerdict::Action::narrow);
}

Membership common_membership(const Membership& stored, const Membership& wanted, char* homes,
                             char* participants) noexcept {
  Membership common = stored;
  common.homes = common_names(stored.homes, wanted.homes, homes);
  if (stored.any_node) {
    common.any_node = wanted.any_node;
    common.participants = wanted.participants;
  } else if (!wanted.any_node) {
    common.participants = common_names(stored.participants, wanted.participants, participants);
  }
  return common;
}

MembershipVerdict judge_install(const Membership& stored, const Membership& wanted) noexcept {
  if (wanted.epoch > stored.epoch || !layer(Layer::membership_forward)) {
    return accept(MembershipVerdict::Action::replace);
  }
  if (wanted.epoch < stored.epoch) {
    return refuse(reasons::stale_membership);
  }
  if (!has_same_names(stored, wanted)) {
    return refuse(reasons::other_membership);
  }
  return accept(stored.active ? MembershipVerdict::Action::nothing
                              : MembershipVerdict::Action::replace);
}

// A database that is no longer a home may activate too. It needs the current epoch to check the
// tokens of other homes.
const Reason* judge_activate(const Membership& stored, int64_t epoch,
                             std::string_view digest) noexcept {
  if (epoch != stored.epoch) {
    return &reasons::not_staged;
  }
  const bool same = digest.empty() || digest == spell_digest(stored).text;
  return same ? nullptr : &reasons::other_membership;
}

const Reason* judge_request(const Membership& membership, std::string_view own,
                            std::string_view home, const Requester& requester) noexcept {
  if (!membership.active || home.empty()) {
    return &reasons::no_membership;
  }
  if (home != own && layer(Layer::ring_check)) {
    return &reasons::not_home;
  }
  if (requester.epoch.known && requester.epoch.value != membership.epoch) {
    return &reasons::membership_differs;
  }
  if (membership.any_node) {
    return nullptr;
  }
  if (requester.node.empty()) {
    return &reasons::node_missing;
  }
  return membership.participants.contains(requester.node) ? nullptr : &reasons::unknown_node;
}

const Reason* judge_versions(const Membership& membership) noexcept {
  const bool known =
      membership.ring == ring_version && membership.protocol == lock_protocol_version;
  return known ? nullptr : &reasons::other_ring;
}

namespace {

void put_names(const NameList& names, JsonText* json) noexcept {
  json->put("[");
  for (const std::string_view name : names) {
    json->next_element();
    json->put_name(name);
  }
  json->put("]");
}

}  // namespace

void put_membership(const Membership& membership, std::string_view own, JsonText* json) noexcept {
  json->put("{\"epoch\":");
  json->put_number_or_null(membership.epoch);
  json->put(membership.active ? ",\"state\":\"active\",\"homes\":"
                              : ",\"state\":\"staged\",\"homes\":");
  put_names(membership.homes, json);
  json->put(",\"participants\":");
  if (membership.any_node) {
    json->put("null");
  } else {
    put_names(membership.participants, json);
  }
  json->put(",\"home\":");
  json->put_name(own);
  json->put(",\"digest\":");
  json->put_name(spell_digest(membership).text);
  json->put("}");
}

// Nobody told a holder that the membership has changed, or that he was recalled.
int64_t left_outside(const Delegation& one, const Moment& moment) noexcept {
  Moment outside = moment;
  outside.effects = Effects::external;
  return free_from(one, outside) - moment.now_ms;
}

void Outstanding::add(int64_t left_ms) noexcept {
  ++count;
  remaining_ms = std::max(remaining_ms, left_ms);
}

void put_drain_status(const Membership& membership, std::string_view own, const Drain& drain,
                      JsonText* json) noexcept {
  int64_t count = 0;
  int64_t remaining_ms = drain.quarantine_ms;
  for (int i = 0; i < drain.holder_count; ++i) {
    count += drain.holders[i].count;
    remaining_ms = std::max(remaining_ms, drain.holders[i].remaining_ms);
  }
  const bool still_grants = membership.active && membership.homes.contains(own);
  const char* reason = still_grants              ? "\"leaving\""
                       : count > 0               ? "\"delegations\""
                       : drain.quarantine_ms > 0 ? "\"quarantine\""
                                                 : nullptr;
  json->put(reason == nullptr ? "{\"complete\":true" : "{\"complete\":false");
  json->put(",\"waiting_for\":");
  json->put(reason == nullptr ? "null" : reason);
  json->put(",\"outstanding\":");
  json->put_integer(count);
  json->put(",\"remaining_ms\":");
  json->put_number_or_null(remaining_ms);
  json->put(",\"holders\":[");
  for (int i = 0; i < drain.holder_count; ++i) {
    const Outstanding& one = drain.holders[i];
    json->next_element();
    json->put("{\"holder\":");
    json->put_name(fingerprint(one.holder).text);
    json->put(",\"delegations\":");
    json->put_integer(one.count);
    json->put(",\"remaining_ms\":");
    json->put_number_or_null(one.remaining_ms);
    json->put("}");
  }
  json->put("]}");
}

}  // namespace fence

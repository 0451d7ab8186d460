// Which databases arbitrate record locks, which of them a key belongs to, and how that is changed
// (spec 2.4).
#ifndef FENCE_CORE_MEMBERSHIP_H
#define FENCE_CORE_MEMBERSHIP_H

#include <cstdint>
#include <string_view>

#include "core/base/limit.h"
#include "core/base/name.h"
#include "core/base/refusal.h"
#include "core/delegation/delegation.h"
#include "core/hash/siphash.h"
#include "core/json/json_text.h"

namespace fence {

// What the homes of one membership must agree on beside its names. Stored with it: a library that
// hashes or locks in another way refuses it.
constexpr int ring_version = 1;
constexpr int lock_protocol_version = 1;

// Who arbitrates: the newest epoch that this database was told of, staged or active, never both. No
// older one comes back.
struct Membership {
  int64_t epoch = 0;
  bool active = false;
  NameList homes;
  bool any_node = true;   // else only participants may hold
  NameList participants;  // empty where any node may
  int ring = ring_version;
  int protocol = lock_protocol_version;
};

// The home with the highest hash of (home, scope, key), of equal ones the byte-wise greater name.
// Empty where there are no homes.
std::string_view home_of(const NameList& homes, std::string_view scope,
                         std::string_view key) noexcept;

// Equal where two databases have the same membership: versions, epoch, homes, participants.
Seal membership_digest(const Membership& membership) noexcept;
// The same as it is shown: 32 lower-case hex digits and a NUL.
struct DigestText {
  char text[33];
};
DigestText spell_digest(const Membership& membership) noexcept;

struct MembershipVerdict {
  enum class Action : unsigned char {
    refuse,
    nothing,  // a repeat
    replace,  // take the membership that was given
    narrow,   // the same epoch was staged with other names: see common_membership
  };
  Action action = Action::refuse;
  const Reason* refusal = nullptr;  // set when refused
};

// May wanted be staged? From then on nothing is active. Whoever is asked to leave by one of several
// coordinators leaves, in whatever order they come.
MembershipVerdict judge_stage(const Membership& stored, const Membership& wanted) noexcept;
// To narrow: the names that both have, so that it does not matter who came first. homes and
// participants: room for as many bytes as stored has of each.
Membership common_membership(const Membership& stored, const Membership& wanted, char* homes,
                             char* participants) noexcept;
// May it be staged and made active at once?
MembershipVerdict judge_install(const Membership& stored, const Membership& wanted) noexcept;
// May what is staged be made active? digest: as it must be spelled, from another home; empty: not
// compared. nullptr: it may, or is.
const Reason* judge_activate(const Membership& stored, int64_t epoch,
                             std::string_view digest = {}) noexcept;

// What a request about a key says of its sender; what is empty or not known is not stated.
struct Requester {
  std::string_view node;
  Maybe<int64_t> epoch;
};

// May this database, called own, arbitrate the key for the requester? home: what home_of says of
// it. nullptr: it may.
const Reason* judge_request(const Membership& membership, std::string_view own,
                            std::string_view home, const Requester& requester) noexcept;

// Does this library hash and lock as the membership says? nullptr: it does.
const Reason* judge_versions(const Membership& membership) noexcept;

// The result of membership_current and of the calls that change it. own: this database's name.
void put_membership(const Membership& membership, std::string_view own, JsonText* json) noexcept;

// For how many ms a delegation that was not released may still be in use outside the database.
int64_t left_outside(const Delegation& one, const Moment& moment) noexcept;

// Delegations of one holder that a home still has to wait for.
struct Outstanding {
  WriterHash holder{};
  int64_t count = 0;
  int64_t remaining_ms = 0;

  void add(int64_t left_ms) noexcept;
};

struct Drain {
  Outstanding* holders = nullptr;
  int holder_count = 0;
  int64_t quarantine_ms = 0;
};

// The result of membership_drain_status.
void put_drain_status(const Membership& membership, std::string_view own, const Drain& drain,
                      JsonText* json) noexcept;

namespace reasons {
extern const Reason no_membership;
extern const Reason stale_membership;    // %n: the newest epoch that was seen
extern const Reason other_membership;    // likewise: the same epoch with other names
extern const Reason membership_differs;  // %n: the epoch in force
extern const Reason not_staged;          // likewise
extern const Reason not_home;            // %m: the home
extern const Reason unknown_node;
extern const Reason node_missing;
extern const Reason other_ring;
}  // namespace reasons

}  // namespace fence

#endif

// A membership that owns its names, changed by the rules as a database does it.
#ifndef FENCE_REGRESS_UNIT_STORED_MEMBERSHIP_H
#define FENCE_REGRESS_UNIT_STORED_MEMBERSHIP_H

#include <string>

#include "core/delegation/membership.h"

namespace fence::test {

class StoredMembership {
 public:
  Membership get() const {
    Membership membership = rest_;
    membership.homes = NameList(homes_);
    membership.participants = NameList(participants_);
    return membership;
  }

  void stage(const Membership& wanted) { follow(judge_stage(get(), wanted), wanted, false); }
  void install(const Membership& wanted) { follow(judge_install(get(), wanted), wanted, true); }
  void activate(int64_t epoch) {
    rest_.active = rest_.active || judge_activate(get(), epoch) == nullptr;
  }

 private:
  void follow(const MembershipVerdict& verdict, const Membership& wanted, bool active) {
    if (verdict.action == MembershipVerdict::Action::replace) {
      keep(wanted, active);
    } else if (verdict.action == MembershipVerdict::Action::narrow) {
      std::string homes(homes_.size(), '\0');
      std::string participants(participants_.size(), '\0');
      keep(common_membership(get(), wanted, homes.data(), participants.data()), active);
    }
  }

  void keep(const Membership& membership, bool active) {
    std::string homes(membership.homes.packed());
    std::string participants(membership.participants.packed());
    homes_ = std::move(homes);
    participants_ = std::move(participants);
    rest_ = membership;
    rest_.active = active;
  }

  Membership rest_;  // but its names
  std::string homes_;
  std::string participants_;
};

}  // namespace fence::test

#endif

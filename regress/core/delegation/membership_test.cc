// Who arbitrates: a membership only moves forward, and whoever is to leave leaves.
// marks: quick
#include "core/delegation/membership.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "regress/core/names.h"
#include "regress/core/stored_membership.h"

namespace fence::test {
namespace {

using Action = MembershipVerdict::Action;

Membership staged(int64_t epoch, const Names& homes) {
  Membership membership;
  membership.epoch = epoch;
  membership.homes = homes.list();
  return membership;
}

Membership active(int64_t epoch, const Names& homes) {
  Membership membership = staged(epoch, homes);
  membership.active = true;
  return membership;
}

Membership with(Membership membership, const Names& participants) {
  membership.any_node = false;
  membership.participants = participants.list();
  return membership;
}

const Names none;
const Names a({"a"});
const Names ab({"a", "b"});
const Names bc({"b", "c"});

struct Case {
  const char* what;
  Membership stored;
  Membership wanted;
  Action action;
  const Reason* refusal;
};

void check(const std::vector<Case>& cases,
           MembershipVerdict (*judge)(const Membership&, const Membership&) noexcept) {
  for (const Case& one : cases) {
    const MembershipVerdict verdict = judge(one.stored, one.wanted);
    EXPECT_EQ(verdict.action, one.action) << one.what;
    EXPECT_EQ(verdict.refusal, one.refusal) << one.what;
  }
}

// R55, R56, R60.
TEST(Stage, only_moves_forward) {
  check(
      {{"the first one", Membership(), staged(1, ab), Action::replace, nullptr},
       {"a higher epoch", active(7, ab), staged(8, bc), Action::replace, nullptr},
       {"likewise with the same names", active(7, ab), staged(8, ab), Action::replace, nullptr},
       {"the highest epoch", active(7, ab), staged(INT64_MAX, a), Action::replace, nullptr},
       {"a lower epoch", active(7, ab), staged(6, ab), Action::refuse, &reasons::stale_membership},
       {"lower, staged", staged(7, ab), staged(6, a), Action::refuse, &reasons::stale_membership},
       {"a repeat", staged(7, ab), staged(7, ab), Action::nothing, nullptr},
       {"a late repeat", active(7, ab), staged(7, ab), Action::nothing, nullptr},
       {"others, too late", active(7, ab), staged(7, a), Action::refuse,
        &reasons::other_membership},
       {"others, in time", staged(7, ab), staged(7, bc), Action::narrow, nullptr},
       {"participants, in time", staged(7, ab), with(staged(7, ab), a), Action::narrow, nullptr}},
      judge_stage);
}

// R55, R56.
TEST(Install, only_moves_forward) {
  check(
      {{"the first one", Membership(), staged(1, ab), Action::replace, nullptr},
       {"a higher epoch", active(7, ab), staged(8, a), Action::replace, nullptr},
       {"above a staged one", staged(7, ab), staged(8, a), Action::replace, nullptr},
       {"a lower epoch", active(7, ab), staged(6, ab), Action::refuse, &reasons::stale_membership},
       {"a repeat", active(7, ab), staged(7, ab), Action::nothing, nullptr},
       {"the staged one", staged(7, ab), staged(7, ab), Action::replace, nullptr},
       {"others", active(7, ab), staged(7, a), Action::refuse, &reasons::other_membership},
       {"not the staged one", staged(7, ab), staged(7, a), Action::refuse,
        &reasons::other_membership},
       {"other participants", active(7, ab), with(staged(7, ab), a), Action::refuse,
        &reasons::other_membership},
       {"nobody instead of all", active(7, ab), with(staged(7, ab), none), Action::refuse,
        &reasons::other_membership}},
      judge_install);
}

// R55.
TEST(Activate, takes_the_newest_epoch_only) {
  EXPECT_EQ(judge_activate(staged(7, ab), 7), nullptr);
  EXPECT_EQ(judge_activate(active(7, ab), 7), nullptr) << "a repeat";
  EXPECT_EQ(judge_activate(staged(7, ab), 6), &reasons::not_staged);
  EXPECT_EQ(judge_activate(staged(7, ab), 8), &reasons::not_staged);
}

// R60: the common names stay, whichever coordinator came first, and however often.
TEST(Stage, ends_in_the_same_names_in_whatever_order_they_come) {
  const Names abc({"a", "b", "c"});
  const Names nodes({"n1", "n2"});
  const Names others({"n2", "n3"});
  const Names bd({"b", "d"});
  const std::vector<Membership> wanted = {staged(7, abc), staged(7, bc),
                                          with(staged(7, abc), nodes), with(staged(7, bd), others)};
  std::vector<int> order = {0, 1, 2, 3};
  do {
    StoredMembership stored;
    for (const int next : order) {
      stored.stage(wanted[static_cast<size_t>(next)]);
      stored.stage(wanted[static_cast<size_t>(order[0])]);
    }
    EXPECT_EQ(stored.get().homes.packed(), Names({"b"}).list().packed());
    EXPECT_FALSE(stored.get().any_node);
    EXPECT_EQ(stored.get().participants.packed(), Names({"n2"}).list().packed());
    EXPECT_FALSE(stored.get().active);
  } while (std::next_permutation(order.begin(), order.end()));
}

TEST(Stage, can_leave_nobody) {
  StoredMembership stored;
  stored.stage(staged(7, a));
  stored.stage(staged(7, bc));
  EXPECT_TRUE(stored.get().homes.empty());
  EXPECT_TRUE(stored.get().any_node);
  stored.stage(staged(7, a));
  EXPECT_TRUE(stored.get().homes.empty()) << "who was asked to leave does not come back";
}

struct Asked {
  const char* what;
  Membership membership;
  const char* home;
  Requester requester;
  const Reason* refusal;
};

// R4, R54, R55.
TEST(Request, is_for_the_home_under_the_membership_in_force) {
  const Membership open = active(7, ab);
  const Names nodes({"n1"});
  const std::vector<Asked> cases = {
      {"a plain one", open, "a", {}, nullptr},
      {"of this membership", open, "a", {"", int64_t{7}}, nullptr},
      {"any node", open, "a", {"n9", {}}, nullptr},
      {"nothing is active", staged(7, ab), "a", {}, &reasons::no_membership},
      {"nobody arbitrates", active(7, none), "", {}, &reasons::no_membership},
      {"the key of another home", open, "b", {}, &reasons::not_home},
      {"likewise, first of all", open, "b", {"", int64_t{6}}, &reasons::not_home},
      {"of an earlier membership", open, "a", {"", int64_t{6}}, &reasons::membership_differs},
      {"of a later one", open, "a", {"", int64_t{8}}, &reasons::membership_differs},
      {"a listed node", with(open, nodes), "a", {"n1", {}}, nullptr},
      {"another node", with(open, nodes), "a", {"n2", {}}, &reasons::unknown_node},
      {"no node", with(open, nodes), "a", {}, &reasons::node_missing},
      {"the epoch first", with(open, nodes), "a", {"n2", int64_t{6}}, &reasons::membership_differs},
      {"no node may", with(open, none), "a", {"n1", {}}, &reasons::unknown_node},
  };
  for (const Asked& one : cases) {
    EXPECT_EQ(judge_request(one.membership, "a", one.home, one.requester), one.refusal) << one.what;
  }
}

// R4.
TEST(Request, has_no_home_where_there_are_none) {
  EXPECT_EQ(home_of(none.list(), "orders", "o-17"), "");
  EXPECT_EQ(home_of(a.list(), "orders", "o-17"), "a");
}

// R59.
TEST(Digest, differs_with_everything_that_homes_must_agree_on) {
  std::vector<Membership> all = {active(1, ab), active((int64_t{1} << 32) + 1, ab), active(2, ab),
                                 active(1, a), active(1, none)};
  const Names joined({std::string("a\0b", 3)});
  const Names run_together({"ab"});
  all.push_back(active(1, joined));
  all.push_back(active(1, run_together));
  all.push_back(with(active(1, ab), none));
  all.push_back(with(active(1, ab), a));
  all.push_back(with(active(1, a), ab));
  all.push_back(active(1, ab));
  all.back().ring = 2;
  all.push_back(active(1, ab));
  all.back().protocol = 2;
  for (size_t i = 0; i < all.size(); ++i) {
    for (size_t j = 0; j < all.size(); ++j) {
      EXPECT_EQ(membership_digest(all[i]) == membership_digest(all[j]), i == j) << i << " " << j;
    }
  }
}

TEST(Digest, is_the_same_for_names_in_another_order_and_before_it_is_active) {
  const Names ba({"b", "a"});
  EXPECT_EQ(membership_digest(active(1, ab)), membership_digest(active(1, ba)));
  EXPECT_EQ(membership_digest(active(1, ab)), membership_digest(staged(1, ab)));
}

TEST(Digest, of_another_home_keeps_two_rings_of_one_epoch_apart) {
  const DigestText digest = spell_digest(staged(7, ab));
  EXPECT_EQ(std::string(digest.text).size(), 32U);
  EXPECT_EQ(judge_activate(staged(7, ab), 7, digest.text), nullptr);
  EXPECT_EQ(judge_activate(active(7, ab), 7, digest.text), nullptr);
  EXPECT_EQ(judge_activate(staged(7, a), 7, digest.text), &reasons::other_membership);
  EXPECT_EQ(judge_activate(staged(8, ab), 7, digest.text), &reasons::not_staged);
}

// R73.
TEST(Versions, that_hash_or_lock_otherwise_are_refused) {
  Membership membership = active(1, a);
  EXPECT_EQ(judge_versions(membership), nullptr);
  membership.ring = ring_version + 1;
  EXPECT_EQ(judge_versions(membership), &reasons::other_ring);
  membership.ring = ring_version;
  membership.protocol = lock_protocol_version + 1;
  EXPECT_EQ(judge_versions(membership), &reasons::other_ring);
}

}  // namespace
}  // namespace fence::test

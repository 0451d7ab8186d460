// When a delegation counts for its holder.
// marks: quick
#include <gtest/gtest.h>

#include <vector>

#include "regress/core/delegations.h"

namespace fence::test {
namespace {

constexpr int64_t recall_ms = 5000;
constexpr int64_t revoked_ms = recall_ms + grace_ms;

Holding by(const WriterHash& holder, int64_t counter, const Reign& under = reign) {
  return {holder, {under.epoch, under.incarnation, counter}, true};
}

struct Case {
  const char* what;
  Delegation delegation;
  Holding by;
  int64_t now_ms;
  const Reason* refusal;
};

// R10, R19, R33, R39, R44, R58.
TEST(Holder, acts_by_any_token_of_his_tenure_until_it_ends) {
  Holding malformed = by(w1, 12);
  malformed.sound = false;
  const std::vector<Case> cases = {
      {"the newest token", held(), by(w1, 12), granted_ms, nullptr},
      {"the first one: work in flight", held(), by(w1, 10), granted_ms, nullptr},
      {"just in time", held(), by(w1, 12), deadline_ms - 1, nullptr},
      {"recalled, and in time", recalled(recall_ms), by(w1, 12), revoked_ms - 1, nullptr},
      {"no token", held(), malformed, granted_ms, &reasons::bad_token},
      {"of an earlier membership", held(), by(w1, 12, {2, 5}), granted_ms,
       &reasons::earlier_membership},
      {"of a later one", held(), by(w1, 12, {4, 5}), granted_ms, &reasons::earlier_membership},
      {"of an earlier life", held(), by(w1, 12, {3, 4}), granted_ms, &reasons::earlier_life},
      {"of a later one", held(), by(w1, 12, {3, 6}), granted_ms, &reasons::earlier_life},
      {"nobody ever had it", Delegation(), by(w1, 12), granted_ms, &reasons::not_held},
      {"all is of an earlier membership", of(earlier_membership), by(w1, 12), granted_ms,
       &reasons::not_held},
      {"all is of an earlier life", of(earlier_life), by(w1, 12), granted_ms, &reasons::not_held},
      {"another holder", held(), by(w2, 12), granted_ms, &reasons::held_by_other},
      {"an earlier tenure", held(), by(w1, 9), granted_ms, &reasons::later_tenure},
      {"never granted", held(), by(w1, 13), granted_ms, &reasons::token_not_granted},
      {"released", released(), by(w1, 12), granted_ms, &reasons::not_held},
      {"released by another", released(), by(w2, 12), granted_ms, &reasons::not_held},
      {"lapsed", held(), by(w1, 12), deadline_ms, &reasons::delegation_lapsed},
      {"revoked", recalled(recall_ms), by(w1, 12), revoked_ms, &reasons::delegation_recalled},
      {"revoked and lapsed", recalled(recall_ms), by(w1, 12), deadline_ms,
       &reasons::delegation_lapsed},
  };
  for (const Case& one : cases) {
    const Moment moment = at(one.now_ms);
    EXPECT_EQ(judge_holder(one.delegation, one.by, moment), one.refusal) << one.what;
    if (one.refusal != nullptr) {
      EXPECT_EQ(one.refusal->code, Code::delegation_lost) << one.what;
      EXPECT_FALSE(may_release(one.delegation, one.by, moment)) << one.what;
      EXPECT_EQ(judge_renewal(one.delegation, one.by, false, moment), one.refusal) << one.what;
    }
  }
}

// R26, R44, R71.
TEST(Release, takes_the_newest_token_only) {
  EXPECT_TRUE(may_release(held(), by(w1, 12), at(granted_ms)));
  EXPECT_FALSE(may_release(held(), by(w1, 11), at(granted_ms))) << "a renewal overtook it";
  EXPECT_TRUE(may_release(recalled(recall_ms), by(w1, 12), at(revoked_ms - 1)));
  const Delegation earlier = of(earlier_membership);
  EXPECT_TRUE(may_release(earlier, {w1, earlier.token()}, at(granted_ms)))
      << "so that nobody has to wait it out";
}

// R28.
TEST(Renewal, is_refused_once_somebody_else_wants_the_key) {
  EXPECT_EQ(judge_renewal(held(), by(w1, 12), false, at(granted_ms)), nullptr);
  EXPECT_EQ(judge_renewal(held(), by(w1, 10), false, at(granted_ms)), nullptr) << "a repeat";
  EXPECT_EQ(judge_renewal(held(), by(w1, 12), true, at(granted_ms)), &reasons::renewal_recalled);
  EXPECT_EQ(judge_renewal(recalled(recall_ms), by(w1, 12), false, at(recall_ms)),
            &reasons::renewal_recalled);
  EXPECT_EQ(reasons::renewal_recalled.code, Code::contended);
}

struct Times {
  const char* what;
  Delegation delegation;
  Effects effects;
  int64_t end_ms;
  int64_t free_ms;
};

// R31, R33.
TEST(Times, are_those_of_the_deadline_or_the_recall) {
  const int64_t late = deadline_ms - 100;
  const std::vector<Times> cases = {
      {"not recalled", held(), Effects::database, deadline_ms, deadline_ms + skew_ms},
      {"recalled", recalled(recall_ms), Effects::database, revoked_ms, revoked_ms},
      {"shortly before it lapses", recalled(late), Effects::database, deadline_ms, late + grace_ms},
      {"when it lapses", recalled(deadline_ms), Effects::database, deadline_ms,
       deadline_ms + skew_ms},
      {"recalled, external", recalled(recall_ms), Effects::external, deadline_ms,
       deadline_ms + skew_ms},
  };
  for (const Times& one : cases) {
    const Moment moment = at(granted_ms, one.effects);
    EXPECT_EQ(end_of(one.delegation, moment), one.end_ms) << one.what;
    EXPECT_EQ(free_from(one.delegation, moment), one.free_ms) << one.what;
    EXPECT_TRUE(is_held(one.delegation, at(one.end_ms - 1, one.effects))) << one.what;
    EXPECT_FALSE(is_held(one.delegation, at(one.end_ms, one.effects))) << one.what;
  }
}

TEST(Times, that_cannot_be_do_not_wrap) {
  Delegation delegation = recalled(INT64_MAX);
  delegation.deadline_ms = INT64_MAX;
  EXPECT_EQ(end_of(delegation, at(granted_ms)), INT64_MAX);
  EXPECT_EQ(free_from(delegation, at(granted_ms)), INT64_MAX);
  EXPECT_EQ(quarantine_left(INT64_MAX, INT64_MAX, at(1)), INT64_MAX - 1);
  renew(13, INT64_MAX, at(granted_ms), &delegation);
  EXPECT_EQ(delegation.deadline_ms, INT64_MAX);
}

// R10, R40.
TEST(Renewal, never_shortens_a_delegation) {
  Delegation delegation = held();
  renew(13, 1000, at(granted_ms), &delegation);
  EXPECT_EQ(delegation.deadline_ms, deadline_ms);
  EXPECT_EQ(delegation.first, 10);
  EXPECT_EQ(delegation.counter, 13);
  renew(14, 1000, at(deadline_ms - 1), &delegation);
  EXPECT_EQ(delegation.deadline_ms, deadline_ms + 999);
  EXPECT_EQ(delegation.token(), (Token{3, 5, 14}));
}

TEST(Take, forgets_the_predecessor) {
  Delegation delegation = recalled(recall_ms);
  delegation.released = true;
  take(w2, {GrantVerdict::Action::take, 0, true}, 20, 500, at(revoked_ms), &delegation);
  EXPECT_EQ(delegation.holder, w2);
  EXPECT_EQ(delegation.first, 20);
  EXPECT_EQ(delegation.token(), (Token{3, 5, 20}));
  EXPECT_EQ(delegation.deadline_ms, revoked_ms + 500);
  EXPECT_EQ(delegation.recalled_ms, 0);
  EXPECT_FALSE(delegation.released);
  EXPECT_TRUE(delegation.recovery);
  EXPECT_EQ(judge_holder(delegation, by(w2, 20), at(revoked_ms)), nullptr);
  EXPECT_EQ(judge_holder(delegation, by(w1, 12), at(revoked_ms)), &reasons::held_by_other);
}

TEST(Counter, that_was_set_back_grants_nothing) {
  const Reason* set_back = &reasons::counter_set_back;
  EXPECT_EQ(judge_counter(13, held(), 12, at(granted_ms)), nullptr);
  EXPECT_EQ(judge_counter(12, held(), 0, at(granted_ms)), set_back) << "it would repeat";
  EXPECT_EQ(judge_counter(13, held(), 13, at(granted_ms)), set_back) << "one that is forgotten";
  EXPECT_EQ(judge_counter(0, Delegation(), 0, at(granted_ms)), set_back);
  EXPECT_EQ(judge_counter(1, Delegation(), 0, at(granted_ms)), nullptr);
  EXPECT_EQ(judge_counter(12, of(earlier_membership), 0, at(granted_ms)), set_back);
  EXPECT_EQ(judge_counter(1, of(earlier_life), 0, at(granted_ms)), nullptr) << "a new life";
  EXPECT_EQ(set_back->code, Code::corrupt);
}

// R48, R49.
TEST(Quarantine, waits_out_the_longest_lease_and_the_skew) {
  EXPECT_EQ(quarantine_left(1000, 30000, at(1000)), 30200);
  EXPECT_EQ(quarantine_left(1000, 30000, at(31199)), 1);
  EXPECT_EQ(quarantine_left(1000, 30000, at(31200)), 0);
  EXPECT_EQ(quarantine_left(1000, 30000, at(99999)), 0);
  EXPECT_EQ(quarantine_left(1000, 0, at(1000)), 0) << "nothing external was granted";
}

TEST(Effects, have_one_spelling) {
  Effects effects = Effects::database;
  EXPECT_TRUE(parse_effects("external", &effects));
  EXPECT_EQ(effects, Effects::external);
  for (const char* other : {"", "External", "external ", "none"}) {
    EXPECT_FALSE(parse_effects(other, &effects)) << other;
    EXPECT_EQ(effects, Effects::external);
  }
  EXPECT_TRUE(parse_effects(effects_name(Effects::database), &effects));
  EXPECT_EQ(effects, Effects::database);
}

struct FloorCase {
  const char* what;
  TokenFloor floor;
  Holding by;
  const Reason* accept;
  const Reason* accepted;
};

// What is written away from its home: only by the highest token that was ever accepted.
TEST(Floor, only_rises) {
  const TokenFloor floor = {true, {3, 5, 12}, w1};
  Holding malformed = by(w1, 12);
  malformed.sound = false;
  const Reason* stale = &reasons::below_token_floor;
  const Reason* unseen = &reasons::token_not_accepted;
  const std::vector<FloorCase> cases = {
      {"the first one", {}, by(w1, 1), nullptr, unseen},
      {"the same", floor, by(w1, 12), nullptr, nullptr},
      {"the same of another holder", floor, by(w2, 12), stale, stale},
      {"a renewed one", floor, by(w1, 13), nullptr, unseen},
      {"the next holder's", floor, by(w2, 13), nullptr, unseen},
      {"a lower one", floor, by(w1, 11), stale, stale},
      {"of an earlier life", floor, by(w1, 99, {3, 4}), stale, stale},
      {"of a later life", floor, by(w1, 1, {3, 6}), nullptr, unseen},
      {"of an earlier membership", floor, by(w1, 12, {2, 5}), &reasons::earlier_membership,
       &reasons::earlier_membership},
      {"of a later one", floor, by(w1, 12, {4, 5}), &reasons::earlier_membership,
       &reasons::earlier_membership},
      {"no token", floor, malformed, &reasons::bad_token, &reasons::bad_token},
  };
  for (const FloorCase& one : cases) {
    EXPECT_EQ(judge_accept(one.floor, one.by, reign.epoch), one.accept) << one.what;
    EXPECT_EQ(judge_accepted(one.floor, one.by, reign.epoch), one.accepted) << one.what;
  }
}

}  // namespace
}  // namespace fence::test

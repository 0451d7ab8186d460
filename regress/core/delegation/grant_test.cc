// Who may have a key next, and what he is told of his predecessor.
// marks: quick
#include <gtest/gtest.h>

#include <vector>

#include "regress/core/delegations.h"

namespace fence::test {
namespace {

using Action = GrantVerdict::Action;

constexpr int64_t recall_ms = 5000;
constexpr int64_t revoked_ms = recall_ms + grace_ms;
constexpr int64_t free_ms = deadline_ms + skew_ms;

Asking asks(const WriterHash& holder) {
  Asking asking;
  asking.holder = holder;
  return asking;
}

// Since then, for the delegation that began with that counter.
Asking waits(const WriterHash& holder, int64_t since_ms, int64_t first = 10) {
  Asking asking = asks(holder);
  asking.since_ms = since_ms;
  asking.since_first = first;
  return asking;
}

Asking repeats(const WriterHash& holder) {
  Asking asking = asks(holder);
  asking.same_request = true;
  return asking;
}

Asking behind_others(const WriterHash& holder) {
  Asking asking = asks(holder);
  asking.contended = true;
  return asking;
}

Delegation with_recovery(Delegation delegation) {
  delegation.recovery = true;
  return delegation;
}

// What the verdict can be.
constexpr GrantVerdict clean = {Action::take, 0, false};
constexpr GrantVerdict recovered = {Action::take, 0, true};
GrantVerdict until(int64_t look_again_ms) { return {Action::wait, look_again_ms, false}; }
GrantVerdict renewed(bool recovery) { return {Action::renew, 0, recovery}; }
GrantVerdict repeated(bool recovery) { return {Action::repeat, 0, recovery}; }

struct Case {
  const char* what;
  Delegation delegation;
  Asking asking;
  int64_t now_ms;
  GrantVerdict verdict;
};

void check(const std::vector<Case>& cases, Effects effects) {
  for (const Case& one : cases) {
    const GrantVerdict verdict =
        judge_grant(one.delegation, one.asking, true, at(one.now_ms, effects));
    EXPECT_EQ(verdict.action, one.verdict.action) << one.what;
    EXPECT_EQ(verdict.look_again_ms, one.verdict.look_again_ms) << one.what;
    EXPECT_EQ(verdict.recovery, one.verdict.recovery) << one.what;
  }
}

// R11, R12, R31, R33, R34, R37, R64.
TEST(Grant, to_another_waits_until_the_holder_has_lost_the_key) {
  check({{"a new key", Delegation(), asks(w2), granted_ms, clean},
         {"released", released(), asks(w2), granted_ms, clean},
         {"held", held(), asks(w2), granted_ms, until(free_ms)},
         {"lapsed, but not for every clock", held(), asks(w2), free_ms - 1, until(free_ms)},
         {"lapsed", held(), asks(w2), free_ms, recovered},
         {"recalled", recalled(recall_ms), asks(w2), recall_ms, until(revoked_ms)},
         {"revoked", recalled(recall_ms), asks(w2), revoked_ms, recovered},
         {"he begins to wait", held(), waits(w2, 7000), 7000, until(7300)},
         {"and waited long enough", held(), waits(w2, 7000), 7300, recovered},
         {"but for an earlier holder", held(), waits(w2, 7000, 9), 7300, until(free_ms)},
         {"shortly before it lapses", held(), waits(w2, free_ms - 1), free_ms - 1, until(free_ms)}},
        Effects::database);
}

// A recall does not reach what is external: only time ends that.
TEST(Grant, waits_for_the_deadline_where_effects_are_external) {
  check({{"released", released(), asks(w2), granted_ms, clean},
         {"recalled", recalled(recall_ms), asks(w2), revoked_ms, until(free_ms)},
         {"waited for", held(), waits(w2, 7000), 7300, until(free_ms)},
         {"lapsed", recalled(recall_ms), waits(w2, 7000), free_ms, recovered},
         {"of an earlier membership", of(earlier_membership), asks(w2), granted_ms, until(free_ms)},
         {"likewise, to its holder", of(earlier_membership), asks(w1), granted_ms, recovered},
         {"of an earlier life, after the quarantine", of(earlier_life), asks(w2), granted_ms,
          recovered}},
        Effects::external);
}

// R58, R64: what was granted under another reign counts no more, but what it left may be half done.
TEST(Grant, says_recovery_after_another_reign) {
  for (const Reign& earlier : {earlier_membership, earlier_life}) {
    check({{"held", of(earlier), asks(w2), granted_ms, recovered},
           {"by the same holder", of(earlier), asks(w1), granted_ms, recovered},
           {"released", of(earlier, released()), asks(w2), granted_ms, recovered},
           {"the same request", of(earlier), repeats(w1), granted_ms, recovered}},
          Effects::database);
  }
  EXPECT_TRUE(judge_grant(Delegation(), asks(w1), false, at(granted_ms)).recovery)
      << "what is forgotten may not have been released";
}

// R10, R28.
TEST(Grant, to_its_holder_renews) {
  check({{"in place", held(), asks(w1), granted_ms, renewed(false)},
         {"what he was told first", with_recovery(held()), asks(w1), granted_ms, renewed(true)},
         {"others wait", held(), behind_others(w1), granted_ms, until(deadline_ms)},
         {"recalled", recalled(recall_ms), asks(w1), recall_ms, until(revoked_ms)},
         {"nobody recalls himself", held(), waits(w1, 7000), 7300, renewed(false)},
         {"revoked", recalled(recall_ms), asks(w1), revoked_ms, recovered},
         {"lapsed, for him at once", held(), asks(w1), deadline_ms, recovered},
         {"released", released(), asks(w1), granted_ms, clean}},
        Effects::database);
}

// The answer was lost, or the request was sent twice and overtaken.
TEST(Grant, to_the_same_request_is_repeated_until_its_deadline) {
  check({{"held", held(), repeats(w1), granted_ms, repeated(false)},
         {"what he was told", with_recovery(held()), repeats(w1), granted_ms, repeated(true)},
         {"recalled", recalled(recall_ms), repeats(w1), recall_ms, repeated(false)},
         {"released", released(), repeats(w1), deadline_ms - 1, repeated(false)},
         {"released, too late", released(), repeats(w1), deadline_ms, clean},
         {"lapsed", held(), repeats(w1), deadline_ms, recovered},
         {"of another holder", held(), repeats(w2), granted_ms, until(free_ms)},
         {"which released", released(), repeats(w2), granted_ms, clean}},
        Effects::database);
}

TEST(Sections, get_half_of_the_waiters_time_and_at_most_five_seconds) {
  Moment moment;
  moment.now_ms = 7;
  EXPECT_EQ(sections_end(0, moment), 7);
  EXPECT_EQ(sections_end(800, moment), 407);
  EXPECT_EQ(sections_end(most_wait_ms, moment), 5007);
}

}  // namespace
}  // namespace fence::test

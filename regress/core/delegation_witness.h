// What a home promised to whom, written down apart from the rules that are tested.
#ifndef FENCE_REGRESS_UNIT_DELEGATION_WITNESS_H
#define FENCE_REGRESS_UNIT_DELEGATION_WITNESS_H

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "core/delegation/delegation.h"

namespace fence::test {

// From a grant to the loss of the key.
struct Tenure {
  int holder = 0;
  Reign reign;
  int64_t deadline_ms = 0;
  int64_t recalled_ms = 0;
  int64_t awaited_ms = 0;  // since when somebody waits for its end
  bool released = false;
};

struct Grant {
  Token token;
  int holder = 0;
  size_t tenure = 0;
};

inline bool is_same(const Reign& left, const Reign& right) {
  return left.epoch == right.epoch && left.incarnation == right.incarnation;
}

// The history of one key.
class Witness {
 public:
  const std::vector<Grant>& grants() const { return grants_; }
  bool is_new() const { return tenures_.empty(); }
  Tenure& newest() { return tenures_.back(); }

  // A grant to a holder who did not have the key.
  void take(int holder, const Token& token, int64_t lease_ms, bool recovery, const Moment& moment) {
    for (size_t i = 0; i < tenures_.size(); ++i) {
      ASSERT_TRUE(tenures_[i].holder == holder || is_over(i, moment)) << "two holders";
    }
    ASSERT_TRUE(recovery || is_new() ||
                (newest().released && is_same(newest().reign, moment.reign)))
        << "what the predecessor left may be half done";
    Tenure tenure;
    tenure.holder = holder;
    tenure.reign = moment.reign;
    tenures_.push_back(tenure);
    renew(holder, token, lease_ms, moment);
  }

  void renew(int holder, const Token& token, int64_t lease_ms, const Moment& moment) {
    ASSERT_EQ(newest().holder, holder);
    ASSERT_TRUE(grants_.empty() || grants_.back().token < token) << "a token repeats or falls";
    newest().deadline_ms = std::max(newest().deadline_ms, moment.now_ms + lease_ms);
    grants_.push_back({token, holder, tenures_.size() - 1});
  }

  // He may have lapsed and got the key again before: that is over with it.
  void release() {
    const int holder = newest().holder;
    for (Tenure& tenure : tenures_) {
      tenure.released = tenure.released || tenure.holder == holder;
    }
  }

  // Is whoever says so the holder, and may he write?
  bool counts(const Grant& grant, int holder, const Moment& moment) const {
    const Tenure& tenure = tenures_[grant.tenure];
    const bool newest = grant.tenure + 1 == tenures_.size();
    return holder == grant.holder && newest && !tenure.released &&
           is_same(tenure.reign, moment.reign) && moment.now_ms < tenure.deadline_ms &&
           !is_revoked(tenure.recalled_ms, moment);
  }

 private:
  static bool is_revoked(int64_t since_ms, const Moment& moment) {
    return moment.effects == Effects::database && since_ms != 0 &&
           moment.now_ms >= since_ms + moment.patience.grace_ms;
  }

  // For everybody else. What is external is over when its holder knows it, whatever its home
  // forgot.
  bool is_over(size_t which, const Moment& moment) const {
    const Tenure& tenure = tenures_[which];
    const bool superseded = which + 1 < tenures_.size() || !is_same(tenure.reign, moment.reign);
    return tenure.released || (superseded && moment.effects == Effects::database) ||
           moment.now_ms >= tenure.deadline_ms + moment.patience.skew_ms ||
           is_revoked(tenure.recalled_ms, moment) || is_revoked(tenure.awaited_ms, moment);
  }

  std::vector<Tenure> tenures_;
  std::vector<Grant> grants_;
};

}  // namespace fence::test

#endif

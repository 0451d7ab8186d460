// A delegation of w1 under one reign, for the tests of who may act by it and who may have it next.
#ifndef FENCE_REGRESS_UNIT_DELEGATIONS_H
#define FENCE_REGRESS_UNIT_DELEGATIONS_H

#include "core/delegation/delegation.h"
#include "regress/core/writers.h"

// Unnamed, as the writers are.
namespace fence::test {
namespace {

constexpr int64_t granted_ms = 1000;
constexpr int64_t deadline_ms = 31000;
constexpr int64_t grace_ms = 300;
constexpr int64_t skew_ms = 200;
constexpr Reign reign = {3, 5};

Moment at(int64_t now_ms, Effects effects = Effects::database) {
  return {reign, {grace_ms, skew_ms}, effects, now_ms};
}

// Granted with token 10, renewed with 11 and 12.
Delegation held() {
  Delegation delegation;
  delegation.exists = true;
  delegation.holder = w1;
  delegation.reign = reign;
  delegation.first = 10;
  delegation.counter = 12;
  delegation.deadline_ms = deadline_ms;
  return delegation;
}

Delegation recalled(int64_t since_ms) {
  Delegation delegation = held();
  delegation.recalled_ms = since_ms;
  return delegation;
}

Delegation released() {
  Delegation delegation = held();
  delegation.released = true;
  return delegation;
}

Delegation of(const Reign& earlier, Delegation delegation = held()) {
  delegation.reign = earlier;
  return delegation;
}

constexpr Reign earlier_membership = {2, 5};
constexpr Reign earlier_life = {3, 4};

}  // namespace
}  // namespace fence::test

#endif

// marks: quick
#include "core/lease/history.h"

#include <gtest/gtest.h>

#include <string>

namespace fence::test {
namespace {

// Taken at 50000 by the lease's clock, which is 9000000 by the wall clock, for 3000 ms.
const Record owned = {RecordState::live, 5, {{1}}};
const KeyLease lease = extend_lease(owned, {}, 3000, {7, 0, 50000});
const Handover taken = {5, 9000000, false, Label("a")};

std::string shown(const Maybe<EndedOwnership>& ended) {
  if (!ended.known) {
    return "no row";
  }
  std::string text = cause_name(ended.value.cause);
  for (const auto& ms : {ended.value.held_ms, ended.value.lease_ms, ended.value.silent_ms}) {
    text += " " + (ms.known ? std::to_string(ms.value) : "-");
  }
  return text;
}

std::string after(int64_t ms, Ending ending, const Record& record = owned,
                  const KeyLease& stored = lease, const Handover& handover = taken) {
  return shown(end_of(record, stored, handover, {7, 0, 50000 + ms}, 9000000 + ms, ending));
}

TEST(History, the_first_cause_that_fits_counts) {
  const Record outdated = {RecordState::live, 5, {{1}}, true};
  EXPECT_EQ(after(4000, Ending::depose, outdated), "deposed 3000 3000 4000");
  EXPECT_EQ(after(4000, Ending::release, outdated), "failover 3000 3000 4000");
  EXPECT_EQ(after(10, Ending::release, outdated), "failover 10 3000 10");
  EXPECT_EQ(after(3000, Ending::release), "expired 3000 3000 3000");
  EXPECT_EQ(after(3000, Ending::takeover), "expired 3000 3000 3000");
  EXPECT_EQ(after(2999, Ending::release), "released 2999 3000 2999");
  EXPECT_EQ(after(10, Ending::takeover), "superseded 10 3000 10");
}

TEST(History, leaves_out_short_locks_and_owners_without_a_lease) {
  EXPECT_EQ(after(999, Ending::release), "no row");
  EXPECT_EQ(after(1000, Ending::release), "released 1000 3000 1000");
  EXPECT_EQ(after(2000, Ending::release, owned, lease, {}), "no row");
  EXPECT_EQ(after(2000, Ending::release, owned, {}), "no row");
  EXPECT_EQ(after(2000, Ending::takeover, owned, {}), "no row");
  EXPECT_EQ(after(2000, Ending::depose, owned, {}), "deposed 2000 - -");
  EXPECT_EQ(after(2000, Ending::depose, {RecordState::ownerless, 5, {}}), "no row");
}

TEST(History, has_no_negative_duration_and_none_of_another_clock) {
  EXPECT_EQ(after(10, Ending::takeover, owned, lease, {}), "superseded - 3000 10");
  EXPECT_EQ(shown(end_of(owned, lease, taken, {7, 0, 50010}, 5, Ending::takeover)),
            "superseded 0 3000 10");
  EXPECT_EQ(shown(end_of(owned, lease, taken, {8, 100, 4100}, 9009000, Ending::takeover)),
            "expired 8000 3000 -");
}

}  // namespace
}  // namespace fence::test

// marks: quick
#include "core/lease/lease.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>

namespace fence::test {
namespace {

const Record owned = {RecordState::live, 5, {{1}}};
const KeyLease lease = extend_lease(owned, {}, 1000, {7, 0, 50000});

TEST(KeyLease, is_valid_only_while_the_record_names_its_owner) {
  const LeaseClock clock = {7, 0, 50400};
  EXPECT_EQ(lease_remaining_ms(owned, lease, clock), 600);
  EXPECT_EQ(lease_remaining_ms({RecordState::live, 6, {{1}}}, lease, clock), 0);
  EXPECT_EQ(lease_remaining_ms({RecordState::live, 5, {{2}}}, lease, clock), 0);
  EXPECT_EQ(lease_remaining_ms({RecordState::deleted, 5, {{1}}}, lease, clock), 0);
  EXPECT_EQ(lease_remaining_ms(owned, lease, {7, 0, 51000}), 0);
}

TEST(KeyLease, runs_its_full_length_from_the_beginning_of_another_run) {
  EXPECT_EQ(lease_remaining_ms(owned, lease, {8, 90000, 90100}), 900);
  EXPECT_EQ(lease_remaining_ms(owned, lease, {8, 20, 1020}), 0);
}

TEST(KeyLease, is_never_shortened_and_is_flushed_only_when_it_grows) {
  const LeaseClock clock = {7, 0, 50400};
  EXPECT_EQ(extend_lease(owned, lease, 100, clock).deadline_ms, 51000);
  EXPECT_FALSE(must_flush_lease(lease, extend_lease(owned, lease, 1000, clock)));
  EXPECT_TRUE(must_flush_lease(lease, extend_lease(owned, lease, 1001, clock)));
  EXPECT_TRUE(must_flush_lease(lease, extend_lease({RecordState::live, 6}, lease, 100, clock)));
}

TEST(KeyLease, that_is_damaged_blocks_for_a_day_at_most) {
  EXPECT_EQ(lease_remaining_ms(owned, {lease.owner, 7, INT64_MAX, INT64_MAX}, {7, 0, 1}),
            most_key_lease_ms);
  EXPECT_EQ(lease_remaining_ms(owned, {lease.owner, 7, INT64_MIN, INT64_MIN}, {7, 0, 1}), 0);
}

TEST(MintedEpoch, is_above_the_record_and_the_floor) {
  const auto minted = [](const Record& record, int64_t floor) {
    int64_t epoch = 0;
    return mint_epoch(record, floor, &epoch) == nullptr ? epoch : -1;
  };
  EXPECT_EQ(minted({}, -1), 1);
  EXPECT_EQ(minted(owned, 3), 6);
  EXPECT_EQ(minted(owned, 9), 10);
  EXPECT_EQ(minted(owned, INT64_MAX), -1);
}

TEST(MintedWriter, is_a_version_4_uuid_with_its_hash) {
  const MintedWriter writer = mint_writer({0xab});
  EXPECT_EQ(std::string(writer.text.text), "ab000000-0000-4000-8000-000000000000");
  WriterHash hash{};
  ASSERT_TRUE(parse_writer(writer.text.text, &hash));
  EXPECT_EQ(hash, writer.hash);
}

TEST(LockWriter, differs_if_only_the_end_of_the_namespace_does) {
  EXPECT_NE(lock_writer({{1}}, "ab", "c", 5).hash, lock_writer({{1}}, "a", "bc", 5).hash);
}

TEST(FurtherLock, ends_no_earlier_than_asked_and_has_few_deadlines_in_an_hour) {
  std::set<int64_t> deadlines;
  for (int64_t age_ms = 0; age_ms < 3600000; age_ms += 50) {
    const int64_t deadline = further_lock_deadline(age_ms, 30000, age_ms);
    ASSERT_GE(deadline, age_ms + 30000);
    ASSERT_LT(deadline, age_ms + 30000 + std::clamp<int64_t>(age_ms / 8, 64, 65536));
    deadlines.insert(deadline);
  }
  EXPECT_LE(deadlines.size(), 150U);
}

}  // namespace
}  // namespace fence::test

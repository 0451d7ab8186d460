// One shard: which epoch comes next, what is believed, and who may act for it.
// marks: quick
#include "core/shard/shard.h"

#include <gtest/gtest.h>

#include <string>

#include "regress/core/shard_scene.h"
#include "regress/core/writers.h"

namespace fence::test {
namespace {

Shard at(int64_t epoch, int64_t seen) {
  Shard shard;
  shard.epoch = epoch;
  shard.seen = seen;
  shard.owner = 0;
  return shard;
}

struct MintCase {
  int64_t epoch;
  int64_t seen;
  bool done;
  int64_t expected;
};

TEST(Mint, goes_one_above_all_that_was_seen) {
  for (const MintCase& c : {
           MintCase{-1, -1, true, 0},
           MintCase{0, 0, true, 1},
           MintCase{3, 7, true, 8},
           MintCase{5, greatest - 2, true, greatest - 1},
           MintCase{5, greatest - 1, true, greatest},
           MintCase{5, greatest, false, 5},
           MintCase{greatest, greatest, false, greatest},
       }) {
    Shard shard = at(c.epoch, c.seen);
    EXPECT_EQ(can_mint(shard), c.done) << c.seen;
    EXPECT_EQ(mint(&shard), c.done) << c.seen;
    EXPECT_EQ(shard.epoch, c.expected) << c.seen;
    EXPECT_EQ(shard.seen, c.done ? c.expected : c.seen);
    EXPECT_EQ(shard.changed, c.done);
  }
}

constexpr int64_t believed = int64_t{1} << 62;

TEST(Evidence, counts_up_to_two_to_the_62) {
  EXPECT_FALSE(is_sound_evidence(-1));
  EXPECT_TRUE(is_sound_evidence(0));
  EXPECT_TRUE(is_sound_evidence(believed));
  EXPECT_FALSE(is_sound_evidence(believed + 1));
  EXPECT_FALSE(is_sound_evidence(greatest));
}

TEST(Evidence, that_an_owner_claims_raises_what_is_minted_next_and_not_the_epoch) {
  for (const auto& [claimed, seen] : {std::pair<int64_t, int64_t>{9, 9},
                                      {5, 5},
                                      {4, 5},
                                      {-1, 5},
                                      {believed, believed},
                                      {believed + 1, 5},
                                      {greatest, 5}}) {
    Shard shard = at(5, 5);
    note_claimed(claimed, &shard);
    EXPECT_EQ(shard.epoch, 5) << claimed;
    EXPECT_EQ(shard.seen, seen) << claimed;
    EXPECT_EQ(shard.changed, seen != 5) << claimed;
  }
}

struct ConflictCase {
  const char* what;
  int64_t epoch;
  bool other_writer;
  int64_t expected;
};

TEST(Evidence, of_a_refusal_is_minted_past_at_once_and_once) {
  for (const ConflictCase& c : {
           ConflictCase{"the record is ahead", 8, false, 9},
           ConflictCase{"ahead, and somebody else's", 8, true, 9},
           ConflictCase{"two owners of one epoch", 5, true, 6},
           ConflictCase{"no conflict at all", 5, false, 5},
           ConflictCase{"a repeat", 4, true, 5},
           ConflictCase{"none", -1, true, 5},
           ConflictCase{"the greatest that counts", believed, false, believed + 1},
           ConflictCase{"too great", believed + 1, true, 5},
           ConflictCase{"the greatest there is", greatest, true, 5},
       }) {
    Shard shard = at(5, 5);
    const Conflict conflict = {0, c.epoch, c.other_writer};
    EXPECT_EQ(is_news(shard, conflict), c.expected != 5) << c.what;
    note_conflict(conflict, &shard);
    EXPECT_EQ(shard.epoch, c.expected) << c.what;
    note_conflict(conflict, &shard);
    EXPECT_EQ(shard.epoch, c.expected) << "reported twice: " << c.what;
  }
}

TEST(Evidence, that_was_claimed_before_is_minted_past_when_a_conflict_follows) {
  Shard shard = at(5, 5);
  note_claimed(20, &shard);
  note_conflict({0, 7, false}, &shard);
  EXPECT_EQ(shard.epoch, 21);
}

TEST(Evidence, of_a_shard_that_cannot_rise_changes_nothing) {
  Shard shard = at(greatest, greatest);
  EXPECT_FALSE(is_news(shard, Conflict{0, greatest - 2, true}));
  note_conflict({0, greatest, true}, &shard);
  EXPECT_EQ(shard.epoch, greatest);
  EXPECT_FALSE(shard.changed);
}

Record owned(int64_t epoch) { return record_of_row(epoch, w1, false); }
Record ownerless(int64_t epoch) { return record_of_row(epoch, WriterHash{}, false); }

struct JudgeCase {
  const char* what;
  Record stored;
  Claimant claimant;
  const Reason* refusal;
};

TEST(ShardOwner, may_act_at_the_epoch_of_the_shard_only) {
  Record outdated = owned(5);
  outdated.outdated = true;
  for (const JudgeCase& c : {
           JudgeCase{"the owner", owned(5), {5, w1}, nullptr},
           JudgeCase{"the owner of epoch 0", owned(0), {0, w1}, nullptr},
           JudgeCase{"the owner of the greatest", owned(greatest), {greatest, w1}, nullptr},
           JudgeCase{"a former owner", owned(5), {4, w2}, &reasons::stale_shard},
           JudgeCase{"the owner at its former epoch", owned(5), {4, w1}, &reasons::left_shard},
           JudgeCase{"ahead", owned(5), {6, w1}, &reasons::ahead_of_shard},
           JudgeCase{"another at the same epoch", owned(5), {5, w2}, &reasons::shard_of_other},
           JudgeCase{"no owner", ownerless(5), {5, w1}, &reasons::shard_ownerless},
           JudgeCase{"no owner, an earlier epoch",
                     ownerless(5),
                     {4, w1},
                     &reasons::stale_ownerless_shard},
           JudgeCase{"no owner, a later epoch", ownerless(5), {6, w1}, &reasons::ahead_of_shard},
           JudgeCase{"never owned", ownerless(-1), {0, w1}, &reasons::shard_never_owned},
           JudgeCase{"minted before a failover", outdated, {5, w1}, &reasons::outdated_shard},
           JudgeCase{"no epoch that can be", owned(-2), {5, w1}, &reasons::impossible_epoch},
       }) {
    EXPECT_EQ(judge_shard(c.stored, c.claimant), c.refusal) << c.what;
  }
}

std::string message_of(const Refusal& refusal) {
  char text[message_capacity];
  TextSink sink(text, sizeof text);
  render_message(refusal, &sink);
  return {text, sink.size()};
}

TEST(ShardRefusal, names_the_shard_its_epoch_and_where_the_owner_is) {
  const Refusal refusal =
      shard_refusal(&reasons::stale_shard, owned(5), {"jobs", 7, "10.0.0.7:9000"}, {4, w2});
  EXPECT_EQ(message_of(refusal),
            "ZF001 stale_epoch: shard 7 of space \"jobs\" is now owned at epoch 5 (writer "
            "11111111, at 10.0.0.7:9000), but the caller used epoch 4; hint: stop work on the "
            "shard's keys, and continue with the shards that executor_renew returns "
            "{\"code\":\"ZF001\",\"namespace\":null,\"key\":null,"
            "\"asserted_epoch\":\"4\",\"stored_epoch\":\"5\",\"asserted_writer\":\"22222222\","
            "\"stored_writer\":\"11111111\",\"already_stored\":null,\"deleted\":null,"
            "\"space\":\"jobs\",\"shard\":7,\"address\":\"10.0.0.7:9000\"}");
}

TEST(ShardRefusal, shows_an_odd_address_in_the_detail_only) {
  const std::string address = "a{b}\n\xc3\xa4";
  const Refusal refusal =
      shard_refusal(&reasons::shard_of_other, owned(5), {"jobs", 7, address}, {5, w2});
  const std::string message = message_of(refusal);
  EXPECT_NE(message.find(", at a?b??\xc3\xa4); hint:"), std::string::npos) << message;
  EXPECT_NE(message.find("\"address\":\"a{b}\\u000a\xc3\xa4\"}"), std::string::npos) << message;
}

TEST(ShardRefusal, outlives_what_it_was_made_of) {
  KeptRefusal kept;
  {
    const std::string space(255, 's');
    const std::string address(255, 'a');
    kept.keep(shard_refusal(&reasons::stale_shard, owned(5), {space, 7, address}, {4, w2}));
  }
  const std::string message = message_of(kept.get());
  EXPECT_NE(message.find("\"space\":\"" + std::string(255, 's') + "\",\"shard\":7,\"address\":\"" +
                         std::string(255, 'a') + "\"}"),
            std::string::npos)
      << message;
}

TEST(ShardRefusal, of_nobodys_shard_names_no_address) {
  const Refusal refusal =
      shard_refusal(&reasons::shard_ownerless, ownerless(5), {"jobs", 7, ""}, {5, w2});
  EXPECT_NE(message_of(refusal).find("\"stored_writer\":null"), std::string::npos);
  EXPECT_NE(message_of(refusal).find("\"address\":null}"), std::string::npos);
}

TEST(Lease, that_has_ended_gives_back_later_what_could_not_move_then) {
  ShardScene scene(2);
  ASSERT_EQ(scene.enter(1), nullptr);
  scene.shard(0).epoch = scene.shard(0).seen = greatest;
  ASSERT_EQ(scene.enter(2), nullptr);
  deregister_executor(scene.index(1), scene.now_ms, &scene.space);
  ASSERT_EQ(scene.shard(0).owner, scene.index(1));
  scene.shard(0).epoch = scene.shard(0).seen = 7;  // as an administrator may set it
  scene.now_ms += 10 * scene.space.lease_ms;
  scene.executor(2).deadline_ms = scene.now_ms + 1;
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.shard(0).owner, scene.index(2));
  EXPECT_EQ(scene.shard(0).epoch, 8);
  EXPECT_EQ(scene.index(1), no_executor);
}

}  // namespace
}  // namespace fence::test

// What fence_doctor says of shard spaces.
#include "core/base/writer.h"
#include "core/hash/ring_hash.h"
#include "regress/sqlite/doctor_case.h"
#include "regress/sqlite/shard_calls.h"

namespace fence::test {
namespace {

const std::string from_backup = "|-- restore the file from a backup";

Treatment with_clock(const Treatment& harm) {
  return [harm](Patient& patient) {
    clock_ahead_ms = 0;
    harm(patient);
  };
}

std::string fingerprint_of(int executor) {
  WriterHash hash{};
  parse_writer(executor_uuid(executor), &hash);
  return fingerprint(hash).text;
}

const std::string create_and_register = create_space(4) + ";" + register_executor(1);

void wait_for_a_lease(Patient& patient) {
  clock_ahead_ms += 50000;
  ASSERT_OK(patient.db(), renew(3));
  clock_ahead_ms += 30000;
}

const DoctorCases shards = {
    {Weakness::space_missing,
     "space_missing",
     backed_up([](Patient& patient) {
       ASSERT_OK(patient.db(),
                 "SELECT shard_space_create('gone', 4);"
                 "SELECT fence_namespace_set('m', 'required', 0, 'gone')");
       patient.edit("DELETE FROM fence_shard_v1; DELETE FROM fence_shard_space_v1");
     }),
     {"error|namespace m|is bound to shard space gone, which does not exist, so its keys cannot be "
      "claimed" +
      from_backup},
     restore},
    {Weakness::space_changed,
     "space_changed",
     backed_up([](Patient& patient) {
       ASSERT_OK(patient.db(), create_and_register);
       patient.edit("UPDATE fence_shard_v1 SET epoch = 7, seen = 7 WHERE shard = 2");
     }),
     {"error|shard space s|is corrupt or was modified outside Fence, so calls on it are refused" +
      from_backup},
     restore},
    {Weakness::address_shared,
     "executors_share_an_address",
     with_clock([](Patient& patient) {
       ASSERT_OK(patient.db(), create_space(4) + ";" + register_at(1, "h:1") + ";" +
                                   register_at(2, "h:1") + ";" + register_at(3, "h:1"));
     }),
     {"warning|executor " + fingerprint_of(3) +
      " at h:1 in shard space s|was replaced twice within one lease period, so two processes may "
      "share its address|-- stop all but one of the processes that register with this address"},
     wait_for_a_lease},
    {Weakness::space_abandoned,
     "space_without_executors",
     sql(create_space(4)),
     {"warning|shard space s|has no live executor, and 4 of its shards have no owner|-- start an "
      "executor; executor_register assigns the shards to it"},
     sql(register_executor(1))},
    {Weakness::shards_ownerless,
     "shards_without_owners",
     with_clock([](Patient& patient) {
       ASSERT_OK(patient.db(), create_and_register + ";" + release(1, "[0, 3]"));
       clock_ahead_ms += 50000;
       ASSERT_OK(patient.db(), renew(1));
       clock_ahead_ms += 30000;
     }),
     {"warning|shard space s|has a live executor, but 2 of its shards have had no owner for longer "
      "than one lease period|SELECT shard_rebalance('s')"},
     {}},
    {Weakness::shards_stuck,
     "shards_whose_epoch_cannot_rise",
     backed_up([](Patient& patient) {
       ASSERT_OK(patient.db(), create_and_register +
                                   ";SELECT oplog_metadata_upsert('b', 'k', "
                                   "9223372036854775807, " +
                                   quoted(w1) +
                                   "); SELECT fence_namespace_set('b', 'required', 0, 's')");
     }),
     {"warning|shard space s|has shards that have used up their epochs and cannot change owner: " +
      std::to_string(fence::shard_of("k", 4)) +
      "|-- move their keys to a namespace that is bound to another shard space"},
     restore},
    {Weakness::protected_spaceless,
     "protected_by_shard_without_a_space",
     [](Patient& patient) {
       ASSERT_OK(patient.db(), create_and_register +
                                   ";SELECT fence_namespace_set('m', 'required', 0, 's');"
                                   "CREATE TABLE t(id TEXT PRIMARY KEY);"
                                   "SELECT fence_protect('t', 'm', '[\"id\"]', NULL, 'shard')");
       ASSERT_EQ(patient.rows(), Rows{});
       patient.edit("DELETE FROM fence_namespace_v1 WHERE namespace = 'm'");
     },
     {"error|table t|is protected by shard under namespace m, which is not bound to a shard space, "
      "so all writes are refused|SELECT fence_protect('t', 'm', '[\"id\"]')"},
     {}},
};

}  // namespace
}  // namespace fence::test

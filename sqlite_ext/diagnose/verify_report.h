// What fence_verify finds. A key has one row for each problem, with the first idx where it was met.
#ifndef FENCE_SQLITE_EXT_VERIFY_REPORT_H
#define FENCE_SQLITE_EXT_VERIFY_REPORT_H

#include <cstdint>
#include <optional>
#include <string_view>

#include "core/base/name.h"
#include "core/base/refusal.h"

namespace fence {

struct Problem {
  const char* object;
  const char* text;
  const char* severity = "error";
};

// They are reported in this order. Where PostgreSQL finds the same, the text is the same.
struct Problems {
  static constexpr const char* unreadable = "cannot be read as a Fence table";
  static constexpr const char* bad_name = "name is invalid";
  static constexpr const char* index_differs = "table and index do not match";
  static constexpr const char* changed = "is corrupt or was modified outside Fence";
  static constexpr const char* seal_broken =
      "keyed checksum does not match, so the row was modified outside Fence";

  Problem control_unreadable = {"table fence_control_v1", unreadable};
  Problem control_missing = {"control row", "is missing"};
  Problem control_repeated = {"control row", "exists more than once"};
  Problem format_other = {
      "control row",
      "format is not supported by this version, so entries, values and checksums were not checked"};
  Problem seal_key_impossible = {"control row",
                                 "checksum key is invalid, so checksums were not checked"};
  Problem generation_impossible = {"control row", "generation is invalid"};
  Problem settings_unreadable = {"table fence_setting_v1", unreadable};
  Problem setting_impossible = {"setting", "name or value is invalid"};
  Problem namespaces_unreadable = {"table fence_namespace_v1", unreadable};
  Problem namespace_name = {"namespace", bad_name};
  Problem namespace_index = {"namespace", index_differs};
  Problem namespace_mode = {"namespace", "mode is invalid"};
  Problem namespace_floor = {"namespace", "floor is invalid"};
  Problem namespace_values = {"namespace", "has an invalid column value"};
  Problem namespace_seal = {"namespace", seal_broken};
  Problem protections_unreadable = {"table fence_protected_v1", unreadable};
  Problem protection_values = {"protected table", "has an invalid column value"};
  Problem protection_seal = {"protected table", seal_broken};
  Problem spaces_unreadable = {"table fence_shard_space_v1", unreadable};
  Problem space_changed = {"shard space", changed};
  Problem space_shards = {"shard space", "shard rows do not match its number of shards"};
  Problem executors_unreadable = {"table fence_executor_v1", unreadable};
  Problem executor_changed = {"executor", changed};
  Problem executor_space = {"executor", "belongs to a shard space that does not exist"};
  Problem shards_unreadable = {"table fence_shard_v1", unreadable};
  Problem shard_changed = {"shard", changed};
  Problem shard_related = {"shard", "refers to a shard space or executor that does not exist"};
  Problem homes_unreadable = {"table fence_home_v1", unreadable};
  Problem home_changed = {"home", changed};
  Problem lives_unreadable = {"table fence_life_v1", unreadable};
  Problem life_changed = {"life of the home", changed};
  Problem scopes_unreadable = {"table fence_scope_v1", unreadable};
  Problem scope_changed = {"scope", changed};
  Problem delegations_unreadable = {"table fence_delegation_v1", unreadable};
  Problem delegation_changed = {"delegation", changed};
  Problem delegation_ahead = {
      "delegation", "token is above the home's counter, so the counter has moved backwards"};
  Problem waiters_unreadable = {"table fence_waiter_v1", unreadable};
  Problem waiter_changed = {"waiter", changed};
  Problem floors_unreadable = {"table fence_token_floor_v1", unreadable};
  Problem floor_changed = {"accepted token", changed};
  Problem leases_unreadable = {"table fence_lease_v1", unreadable};
  Problem lease_changed = {"lease", changed};
  Problem records_unreadable = {"table fence_meta_v1", unreadable};
  Problem record_name = {"record", bad_name};
  Problem record_index = {"record", index_differs};
  Problem record_repeated = {"record", "key has more than one ownership record"};
  Problem record_epoch = {"record", "epoch is invalid"};
  Problem record_writer = {"record", "writer is invalid"};
  Problem record_mark = {"record", "stored log position or checksum is invalid"};
  Problem record_seal = {"record", seal_broken};
  Problem tail_short = {"record", "log ends before the last idx noted in the ownership record"};
  Problem tail_gone = {"record", "newest entry noted in the ownership record is missing"};
  Problem tail_other = {"record", "newest entry noted in the ownership record has been replaced"};
  Problem late_sum = {
      "record",
      "entries stored out of idx order do not match the checksum in the ownership record"};
  Problem entries_unreadable = {"table fence_oplog_v1", unreadable};
  Problem entry_name = {"entry", bad_name};
  Problem entry_index = {"entry", index_differs};
  Problem entry_no_record = {"entry", "key has no ownership record"};
  Problem entry_dead = {"entry", "belongs to a deleted key"};
  Problem entry_number = {"entry", "idx or epoch is invalid"};
  Problem entry_content = {"entry", "writer, payload or checksum is invalid"};
  Problem entry_repeated = {"entry", "idx is stored more than once"};
  Problem entry_trimmed = {"entry", "idx is in the trimmed part of the log"};
  Problem entry_seal = {
      "entry",
      "keyed checksum does not match, so this entry or the one before it was modified, added or "
      "removed outside Fence"};
  Problem entry_above_record = {"entry", "epoch is above the epoch of the ownership record"};
  Problem entry_foreign = {"entry", "was not written by the key's owner through Fence"};
  Problem entry_epoch_falls = {
      "entry", "epoch is below that of an earlier idx, and no out-of-order append explains it"};
  Problem entry_epoch_below = {
      "entry", "epoch is below that of an earlier idx, which a later owner filled in", "info"};
  Problem entry_gap = {"entry", "log has a gap at this idx that no trim explains", "info"};
  Problem values_unreadable = {"table fence_value_v1", unreadable};
  Problem value_name = {"value", bad_name};
  Problem value_index = {"value", index_differs};
  Problem value_no_record = {"value", "key has no ownership record"};
  Problem value_dead = {"value", "belongs to a deleted key"};
  Problem value_epoch = {"value", "epoch is invalid"};
  Problem value_content = {"value", "writer, value or checksum is invalid"};
  Problem value_seal = {"value", seal_broken};
};
inline constexpr Problems problems;

// One row of the answer. Its texts are borrowed until the next one is asked for.
struct Finding {
  const char* severity = nullptr;
  const char* object = nullptr;
  const char* problem = nullptr;
  std::string_view ns = {};  // These two are empty if there is none.
  std::string_view key = {};
  Maybe<int64_t> idx = {};
};

// The problems of one key, namespace or table.
class VerifyReport {
 public:
  // Forgets everything. What is added from here on is about these names, but an invalid name is not
  // repeated to the caller.
  void begin(std::string_view ns = {}, std::string_view key = {});

  // The problem must be a member of `problems`. Only the first of each counts.
  void add(const Problem& problem, const Maybe<int64_t>& idx = {});
  // Adds the problem unless the rule holds, and returns whether it holds.
  bool expect(bool holds, const Problem& problem, const Maybe<int64_t>& idx = {}) {
    if (!holds) {
      add(problem, idx);
    }
    return holds;
  }

  // Takes the next one out, in the order of Problems.
  std::optional<Finding> take();

 private:
  struct Found {
    const Problem* problem;
    Maybe<int64_t> idx;
  };

  char names_[longest_name + longest_key];
  std::string_view ns_;
  std::string_view key_;
  Found found_[sizeof(Problems) / sizeof(Problem)];
  size_t count_ = 0;
};

}  // namespace fence

#endif

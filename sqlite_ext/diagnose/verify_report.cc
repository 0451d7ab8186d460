#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/diagnose/verify_key.h"

namespace fence {

namespace {

struct ProblemRule {
  Problem problem;
  const char* severity;
  const char* object;
  const char* text;
};

constexpr const char* error = "error";
constexpr const char* info = "info";

constexpr const char* unreadable = "cannot be read as a Fence table";
constexpr const char* bad_name = "name is invalid";
constexpr const char* index_differs = "table and index do not match";
constexpr const char* changed = "is corrupt or was modified outside Fence";
constexpr const char* seal_broken =
    "keyed checksum does not match, so the row was modified outside Fence";

// In the order of the enum. Where PostgreSQL finds the same, the text is the same.
constexpr ProblemRule rules[] = {
    {Problem::control_unreadable, error, "table fence_control_v1", unreadable},
    {Problem::control_missing, error, "control row", "is missing"},
    {Problem::control_repeated, error, "control row", "exists more than once"},
    {Problem::format_other, error, "control row",
     "format is not supported by this version, so entries, values and checksums were not checked"},
    {Problem::seal_key_impossible, error, "control row",
     "checksum key is invalid, so checksums were not checked"},
    {Problem::generation_impossible, error, "control row", "generation is invalid"},
    {Problem::settings_unreadable, error, "table fence_setting_v1", unreadable},
    {Problem::setting_impossible, error, "setting", "name or value is invalid"},
    {Problem::namespaces_unreadable, error, "table fence_namespace_v1", unreadable},
    {Problem::namespace_name, error, "namespace", bad_name},
    {Problem::namespace_index, error, "namespace", index_differs},
    {Problem::namespace_mode, error, "namespace", "mode is invalid"},
    {Problem::namespace_floor, error, "namespace", "floor is invalid"},
    {Problem::namespace_values, error, "namespace", "has an invalid column value"},
    {Problem::namespace_seal, error, "namespace", seal_broken},
    {Problem::protections_unreadable, error, "table fence_protected_v1", unreadable},
    {Problem::protection_values, error, "protected table", "has an invalid column value"},
    {Problem::protection_seal, error, "protected table", seal_broken},
    {Problem::spaces_unreadable, error, "table fence_shard_space_v1", unreadable},
    {Problem::space_changed, error, "shard space", changed},
    {Problem::space_shards, error, "shard space", "shard rows do not match its number of shards"},
    {Problem::executors_unreadable, error, "table fence_executor_v1", unreadable},
    {Problem::executor_changed, error, "executor", changed},
    {Problem::executor_space, error, "executor", "belongs to a shard space that does not exist"},
    {Problem::shards_unreadable, error, "table fence_shard_v1", unreadable},
    {Problem::shard_changed, error, "shard", changed},
    {Problem::shard_related, error, "shard",
     "refers to a shard space or executor that does not exist"},
    {Problem::homes_unreadable, error, "table fence_home_v1", unreadable},
    {Problem::home_changed, error, "home", changed},
    {Problem::lives_unreadable, error, "table fence_life_v1", unreadable},
    {Problem::life_changed, error, "life of the home", changed},
    {Problem::scopes_unreadable, error, "table fence_scope_v1", unreadable},
    {Problem::scope_changed, error, "scope", changed},
    {Problem::delegations_unreadable, error, "table fence_delegation_v1", unreadable},
    {Problem::delegation_changed, error, "delegation", changed},
    {Problem::delegation_ahead, error, "delegation",
     "token is above the home's counter, so the counter has moved backwards"},
    {Problem::waiters_unreadable, error, "table fence_waiter_v1", unreadable},
    {Problem::waiter_changed, error, "waiter", changed},
    {Problem::floors_unreadable, error, "table fence_token_floor_v1", unreadable},
    {Problem::floor_changed, error, "accepted token", changed},
    {Problem::leases_unreadable, error, "table fence_lease_v1", unreadable},
    {Problem::lease_changed, error, "lease", changed},
    {Problem::records_unreadable, error, "table fence_meta_v1", unreadable},
    {Problem::record_name, error, "record", bad_name},
    {Problem::record_index, error, "record", index_differs},
    {Problem::record_repeated, error, "record", "key has more than one ownership record"},
    {Problem::record_epoch, error, "record", "epoch is invalid"},
    {Problem::record_writer, error, "record", "writer is invalid"},
    {Problem::record_mark, error, "record", "stored log position or checksum is invalid"},
    {Problem::record_seal, error, "record", seal_broken},
    {Problem::tail_short, error, "record",
     "log ends before the last idx noted in the ownership record"},
    {Problem::tail_gone, error, "record", "newest entry noted in the ownership record is missing"},
    {Problem::tail_other, error, "record",
     "newest entry noted in the ownership record has been replaced"},
    {Problem::late_sum, error, "record",
     "entries stored out of idx order do not match the checksum in the ownership record"},
    {Problem::entries_unreadable, error, "table fence_oplog_v1", unreadable},
    {Problem::entry_name, error, "entry", bad_name},
    {Problem::entry_index, error, "entry", index_differs},
    {Problem::entry_no_record, error, "entry", "key has no ownership record"},
    {Problem::entry_dead, error, "entry", "belongs to a deleted key"},
    {Problem::entry_number, error, "entry", "idx or epoch is invalid"},
    {Problem::entry_content, error, "entry", "writer, payload or checksum is invalid"},
    {Problem::entry_repeated, error, "entry", "idx is stored more than once"},
    {Problem::entry_trimmed, error, "entry", "idx is in the trimmed part of the log"},
    {Problem::entry_seal, error, "entry",
     "keyed checksum does not match, so this entry or the one before it was modified, added or "
     "removed outside Fence"},
    {Problem::entry_above_record, error, "entry",
     "epoch is above the epoch of the ownership record"},
    {Problem::entry_foreign, error, "entry", "was not written by the key's owner through Fence"},
    {Problem::entry_epoch_falls, error, "entry",
     "epoch is below that of an earlier idx, and no out-of-order append explains it"},
    {Problem::entry_epoch_below, info, "entry",
     "epoch is below that of an earlier idx, which a later owner filled in"},
    {Problem::entry_gap, info, "entry", "log has a gap at this idx that no trim explains"},
    {Problem::values_unreadable, error, "table fence_value_v1", unreadable},
    {Problem::value_name, error, "value", bad_name},
    {Problem::value_index, error, "value", index_differs},
    {Problem::value_no_record, error, "value", "key has no ownership record"},
    {Problem::value_dead, error, "value", "belongs to a deleted key"},
    {Problem::value_epoch, error, "value", "epoch is invalid"},
    {Problem::value_content, error, "value", "writer, value or checksum is invalid"},
    {Problem::value_seal, error, "value", seal_broken},
};
static_assert(sizeof rules / sizeof *rules == static_cast<size_t>(Problem::count_),
              "one text for each problem");

constexpr bool in_order() noexcept {
  for (size_t i = 0; i < sizeof rules / sizeof *rules; ++i) {
    if (static_cast<size_t>(rules[i].problem) != i) {
      return false;
    }
  }
  return true;
}
static_assert(in_order(), "each at its number");

}  // namespace

void VerifyReport::begin(std::string_view ns, std::string_view key) noexcept {
  ns_ = copy_bytes(check_name(ns) == NameFault::none ? ns : "", names_);
  key_ = copy_bytes(check_key(key) == NameFault::none ? key : "", names_ + longest_name);
  for (bool& found : found_) {
    found = false;
  }
  taken_ = 0;
}

void VerifyReport::add(Problem problem, const Maybe<int64_t>& idx) noexcept {
  const auto number = static_cast<size_t>(problem);
  if (!found_[number]) {
    found_[number] = true;
    idx_[number] = idx;
  }
}

bool VerifyReport::take(Finding* finding) noexcept {
  while (taken_ < problem_count && !found_[taken_]) {
    ++taken_;
  }
  if (taken_ >= problem_count) {
    return false;
  }
  const ProblemRule& rule = rules[taken_];
  finding->severity = rule.severity;
  finding->object = rule.object;
  finding->problem = rule.text;
  finding->ns = ns_;
  finding->key = key_;
  finding->idx = idx_[taken_++];
  return true;
}

}  // namespace fence

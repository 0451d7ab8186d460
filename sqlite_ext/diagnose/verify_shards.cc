#include "sqlite_ext/base/row.h"
#include "sqlite_ext/diagnose/verify_phases.h"
#include "sqlite_ext/shard/shard_store.h"

namespace fence {

namespace {

// Each row, its space, and how many of what belongs to it are not as they have to be.
struct PhaseRule {
  const char* sql;
  Problem unreadable;
  Problem changed;
  Problem related;
  int columns;  // before these two
};

constexpr PhaseRule rules[] = {
    {"SELECT space, shards, lease_ms, revoke_ms, incarnation, revision, due_ms, boot, seal, space,"
     " (SELECT count(*) FROM main.fence_shard_v1 d WHERE d.space = s.space"
     " AND d.shard BETWEEN 0 AND s.shards - 1) <> s.shards"
     " FROM main.fence_shard_space_v1 s ORDER BY space",
     Problem::spaces_unreadable, Problem::space_changed, Problem::space_shards, 9},
    {"SELECT executor, writer, address, tenure, deadline_ms, replacements, replaced_ms, seal, "
     "space,"
     " NOT EXISTS (SELECT 1 FROM main.fence_shard_space_v1 s WHERE s.space = e.space)"
     " FROM main.fence_executor_v1 e ORDER BY space, rowid",
     Problem::executors_unreadable, Problem::executor_changed, Problem::executor_space, 8},
    {"SELECT shard, epoch, seen, owner, writer, next, since_ms, seal, space,"
     " NOT EXISTS (SELECT 1 FROM main.fence_shard_space_v1 s WHERE s.space = d.space"
     " AND d.shard BETWEEN 0 AND s.shards - 1)"
     " OR (owner IS NOT NULL AND NOT EXISTS (SELECT 1 FROM main.fence_executor_v1 e"
     " WHERE e.space = d.space AND e.executor = d.owner))"
     " OR (next IS NOT NULL AND NOT EXISTS (SELECT 1 FROM main.fence_executor_v1 e"
     " WHERE e.space = d.space AND e.executor = d.next))"
     " FROM main.fence_shard_v1 d ORDER BY space, shard",
     Problem::shards_unreadable, Problem::shard_changed, Problem::shard_related, 8},
};

}  // namespace

const char* ShardWalk::sql_of(ShardPhase phase) noexcept {
  return rules[static_cast<size_t>(phase)].sql;
}

Problem ShardWalk::unreadable_of(ShardPhase phase) noexcept {
  return rules[static_cast<size_t>(phase)].unreadable;
}

void ShardWalk::judge(VerifyReport* report) noexcept {
  const PhaseRule& rule = rules[static_cast<size_t>(current)];
  sqlite3_stmt* row = walk.row();
  std::string_view space;
  Maybe<int64_t> number;
  const bool named = read_text(row, rule.columns, &space) && check_name(space) == NameFault::none;
  report->begin(named ? space : std::string_view(), {});
  bool sound = false;
  switch (current) {
    case ShardPhase::spaces: {
      StoredSpace stored;
      sound = take_space(row, context_->seal_key, &stored);
      break;
    }
    case ShardPhase::executors: {
      Executor executor;
      sound = take_executor(row, context_->seal_key, space, &executor);
      break;
    }
    case ShardPhase::shards: {
      StoredShard shard;
      int64_t known = 0;
      sound = take_shard(row, context_->seal_key, space, &shard);
      number = read_integer(row, 0, &known) && known >= 0 ? Maybe<int64_t>(known) : number;
      break;
    }
    case ShardPhase::done:
      break;
  }
  if ((!sound && context_->seals_known) || !named) {
    report->add(rule.changed, number);  // and so is what it belongs to, perhaps
  } else if (sqlite3_column_int(row, rule.columns + 1) != 0) {
    report->add(rule.related, number);
  }
}

}  // namespace fence

// What fence_verify asks of the rows of shard spaces. Each row here ends with its space, and with
// whether a row that belongs to it is missing.
#include "sqlite_ext/diagnose/columns.h"
#include "sqlite_ext/diagnose/verify_rows.h"
#include "sqlite_ext/shard/shard_store.h"

namespace fence {

namespace {

std::string_view space_of(const Row& row) { return name_at(row, last_column(row) - 1); }

// A changed row may also have lost what it refers to, so only the change is reported.
void report_row(const Row& row, VerifyReport& report, bool is_changed, const Problem& changed,
                const Problem& unrelated, const Maybe<int64_t>& shard = {}) {
  const std::string_view space = space_of(row);
  report.begin(space);
  if (space.empty() || is_changed) {
    report.add(changed, shard);
  } else if (row.is_true(last_column(row))) {
    report.add(unrelated, shard);
  }
}

void verify_space(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  StoredSpace space;
  const bool is_changed = seal_key.known && !take_space(row, seal_key.value, space);
  report_row(row, report, is_changed, problems.space_changed, problems.space_shards);
}

void verify_executor(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  Executor executor;
  const bool is_changed =
      seal_key.known && !take_executor(row, seal_key.value, space_of(row), executor);
  report_row(row, report, is_changed, problems.executor_changed, problems.executor_space);
}

void verify_shard(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  StoredShard shard;
  const bool is_changed = seal_key.known && !take_shard(row, seal_key.value, space_of(row), shard);
  const Maybe<int64_t> number = integer_at(row, 0);
  report_row(row, report, is_changed, problems.shard_changed, problems.shard_related,
             number.value >= 0 ? number : Maybe<int64_t>());
}

constexpr TableCheck checks_of_shards[] = {
    {"SELECT space, shards, lease_ms, revoke_ms, incarnation, revision, due_ms, boot, seal, space,"
     " (SELECT count(*) FROM main.fence_shard_v1 d WHERE d.space = s.space"
     " AND d.shard BETWEEN 0 AND s.shards - 1) <> s.shards"
     " FROM main.fence_shard_space_v1 s ORDER BY space",
     problems.spaces_unreadable, verify_space},
    {"SELECT executor, writer, address, tenure, deadline_ms, replacements, replaced_ms, seal,"
     " space,"
     " NOT EXISTS (SELECT 1 FROM main.fence_shard_space_v1 s WHERE s.space = e.space)"
     " FROM main.fence_executor_v1 e ORDER BY space, rowid",
     problems.executors_unreadable, verify_executor},
    {"SELECT shard, epoch, seen, owner, writer, next, since_ms, seal, space,"
     " NOT EXISTS (SELECT 1 FROM main.fence_shard_space_v1 s WHERE s.space = d.space"
     " AND d.shard BETWEEN 0 AND s.shards - 1)"
     " OR (owner IS NOT NULL AND NOT EXISTS (SELECT 1 FROM main.fence_executor_v1 e"
     " WHERE e.space = d.space AND e.executor = d.owner))"
     " OR (next IS NOT NULL AND NOT EXISTS (SELECT 1 FROM main.fence_executor_v1 e"
     " WHERE e.space = d.space AND e.executor = d.next))"
     " FROM main.fence_shard_v1 d ORDER BY space, shard",
     problems.shards_unreadable, verify_shard},
};

}  // namespace

std::span<const TableCheck> shard_tables() { return checks_of_shards; }

}  // namespace fence

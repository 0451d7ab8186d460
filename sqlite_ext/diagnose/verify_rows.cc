#include "sqlite_ext/diagnose/verify_rows.h"

#include "core/state/mode.h"
#include "sqlite_ext/diagnose/columns.h"
#include "sqlite_ext/state/lease_store.h"

namespace fence {

void RowWalk::start(Call& call, std::span<const TableCheck> tables, const VerifyRange& range) {
  tables_ = tables;
  range_ = range;
  if (tables.empty()) {
    walk_.stop();
  } else {
    walk_.start(call, tables.front().sql, range);
  }
}

bool RowWalk::next(Call& call, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  report.begin();
  if (tables_.empty() || !call.ok()) {
    return false;
  }
  if (walk_.at_row()) {
    tables_.front().verify(walk_, seal_key, report);
    walk_.advance(call);
  } else {
    report.expect(walk_.readable(), tables_.front().unreadable);
    start(call, tables_.subspan(1), range_);
  }
  return call.ok();
}

namespace {

// The row is i as the index has it, and t as the table has it.
constexpr const char* namespaces_sql =
    "SELECT i.namespace, t.namespace, t.mode, t.identical_repeat, t.shard_space, t.floor, t.seal"
    " FROM main.fence_namespace_v1 i LEFT JOIN main.fence_namespace_v1 t ON t.rowid = i.rowid"
    " WHERE %s ORDER BY i.namespace";

void verify_namespace(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  enum : int { col_indexed, col_namespace, col_mode, col_repeat, col_space, col_floor, col_seal };
  const std::string_view ns = name_at(row, col_indexed);
  report.begin(ns);
  if (ns.empty()) {
    return report.add(problems.namespace_name);
  }
  if (text_at(row, col_namespace) != ns) {
    return report.add(problems.namespace_index);
  }
  NamespaceRule rule;
  Seal seal{};
  const std::string_view space = name_at(row, col_space);
  const bool has_mode = parse_mode(text_at(row, col_mode), &rule.mode);
  const bool has_floor = read_column(row, col_floor, rule.floor) && rule.floor >= -1;
  const bool has_rest = read_column(row, col_repeat, rule.identical_repeat) &&
                        (!space.empty() || row.is_null(col_space)) &&
                        read_column(row, col_seal, seal);
  report.expect(has_mode, problems.namespace_mode);
  report.expect(has_floor, problems.namespace_floor);
  report.expect(has_rest, problems.namespace_values);
  if (has_mode && has_floor && has_rest && seal_key.known) {
    report.expect(seal == seal_namespace(seal_key.value, ns, rule, space), problems.namespace_seal);
  }
}

constexpr const char* leases_sql =
    "SELECT epoch, writer, run, deadline_ms, length_ms, seal, namespace, key"
    " FROM main.fence_lease_v1 i WHERE %s ORDER BY namespace, key";

void verify_lease(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  constexpr int col_namespace = 6;
  LogName name;
  KeyLease lease;
  const bool is_named = read_columns(row, col_namespace, name.ns, name.key);
  report.begin(name.ns, name.key);
  if (!is_named || (seal_key.known && !take_key_lease(row, seal_key.value, name, lease))) {
    report.add(problems.lease_changed);
  }
}

constexpr TableCheck namespaces[] = {
    {namespaces_sql, problems.namespaces_unreadable, verify_namespace}};
constexpr TableCheck leases[] = {{leases_sql, problems.leases_unreadable, verify_lease}};

}  // namespace

std::span<const TableCheck> namespace_tables() { return namespaces; }
std::span<const TableCheck> lease_tables() { return leases; }

}  // namespace fence

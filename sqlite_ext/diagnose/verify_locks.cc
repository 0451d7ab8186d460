// What fence_verify asks of the rows of record locks. Each row here ends with its scope, its key,
// and whether it is ahead of the home's counter. A name that the row does not have is '-'.
#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/diagnose/columns.h"
#include "sqlite_ext/diagnose/verify_rows.h"

namespace fence {

namespace {

// Both parts are empty if either is invalid.
LockName name_of(const Row& row) {
  const LockName name{name_at(row, last_column(row) - 2), key_at(row, last_column(row) - 1)};
  return name.scope.empty() || name.key.empty() ? LockName() : name;
}

void verify_home(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  StoredHome home;
  report.expect(!seal_key.known || take_home(row, 0, seal_key.value, home), problems.home_changed);
}

void verify_life(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  Life life;
  report.expect(!seal_key.known || take_life(row, 0, seal_key.value, life), problems.life_changed);
}

void verify_scope(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  const std::string_view scope = name_of(row).scope;
  StoredScope stored;
  report.begin(scope);
  if (scope.empty() || (seal_key.known && !take_scope(row, seal_key.value, scope, stored))) {
    report.add(problems.scope_changed);
  }
}

void verify_delegation(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  LockName name = name_of(row);
  StoredDelegation stored;
  report.begin(name.scope, name.key);
  if (name.key.empty() || (seal_key.known && !take_delegation(row, seal_key.value, name, stored))) {
    report.add(problems.delegation_changed);
  } else if (row.is_true(last_column(row))) {
    report.add(problems.delegation_ahead);
  }
}

void verify_waiter(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  LockName name = name_of(row);
  Waiter waiter;
  report.begin(name.scope, name.key);
  if (name.key.empty() || (seal_key.known && !take_waiter(row, seal_key.value, name, waiter))) {
    report.add(problems.waiter_changed);
  }
}

void verify_floor(const Row& row, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  const LockName name = name_of(row);
  TokenFloor floor;
  report.begin(name.scope, name.key);
  if (name.key.empty() || (seal_key.known && !take_token_floor(row, seal_key.value, name, floor))) {
    report.add(problems.floor_changed);
  }
}

constexpr TableCheck tables[] = {
    {"SELECT name, epoch, active, homes, participants, ring, protocol, seal, '-', '-', 0"
     " FROM (SELECT 1) LEFT JOIN main.fence_home_v1",
     problems.homes_unreadable, verify_home},
    {"SELECT incarnation, counter, clean, began_ms, boot, file, seal, '-', '-', 0"
     " FROM (SELECT 1) LEFT JOIN main.fence_life_v1",
     problems.lives_unreadable, verify_life},
    {"SELECT effects, longest_ms, before_ms, incarnation, seal, scope, '-', 0"
     " FROM main.fence_scope_v1 ORDER BY scope",
     problems.scopes_unreadable, verify_scope},
    {"SELECT scope, key, holder, epoch, incarnation, first, counter, deadline_ms, recalled_ms,"
     " released, recovery, request, seal, scope, key, NOT EXISTS (SELECT 1 FROM main.fence_life_v1"
     " l WHERE (l.incarnation, l.counter) >= (d.incarnation, d.counter))"
     " FROM main.fence_delegation_v1 d ORDER BY scope, key",
     problems.delegations_unreadable, verify_delegation},
    {"SELECT seq, scope, key, holder, since_ms, seen_ms, until_ms, seal, scope, key, 0"
     " FROM main.fence_waiter_v1 ORDER BY scope, key, seq",
     problems.waiters_unreadable, verify_waiter},
    {"SELECT epoch, incarnation, counter, holder, seal, scope, key, 0"
     " FROM main.fence_token_floor_v1 ORDER BY scope, key",
     problems.floors_unreadable, verify_floor},
};

}  // namespace

std::span<const TableCheck> lock_tables() { return tables; }

}  // namespace fence

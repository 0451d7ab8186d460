#include "sqlite_ext/base/row.h"
#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/diagnose/verify_phases.h"
#include "sqlite_ext/state/lease_store.h"

namespace fence {

namespace {

// Each row as it is taken, then its scope and key, and whether it cannot belong to the others.
struct PhaseRule {
  const char* sql;
  Problem unreadable;
  Problem changed;
  int columns;  // before these three
};

constexpr PhaseRule rules[] = {
    {"SELECT name, epoch, active, homes, participants, ring, protocol, seal, '-', '-', 0"
     " FROM (SELECT 1) LEFT JOIN main.fence_home_v1",
     Problem::homes_unreadable, Problem::home_changed, 8},
    {"SELECT incarnation, counter, clean, began_ms, boot, file, seal, '-', '-', 0"
     " FROM (SELECT 1) LEFT JOIN main.fence_life_v1",
     Problem::lives_unreadable, Problem::life_changed, 7},
    {"SELECT effects, longest_ms, before_ms, incarnation, seal, scope, '-', 0"
     " FROM main.fence_scope_v1 ORDER BY scope",
     Problem::scopes_unreadable, Problem::scope_changed, 5},
    {"SELECT scope, key, holder, epoch, incarnation, first, counter, deadline_ms, recalled_ms,"
     " released, recovery, request, seal, scope, key, NOT EXISTS (SELECT 1 FROM main.fence_life_v1"
     " l WHERE (l.incarnation, l.counter) >= (d.incarnation, d.counter))"
     " FROM main.fence_delegation_v1 d ORDER BY scope, key",
     Problem::delegations_unreadable, Problem::delegation_changed, 13},
    {"SELECT seq, scope, key, holder, since_ms, seen_ms, until_ms, seal, scope, key, 0"
     " FROM main.fence_waiter_v1 ORDER BY scope, key, seq",
     Problem::waiters_unreadable, Problem::waiter_changed, 8},
    {"SELECT epoch, incarnation, counter, holder, seal, scope, key, 0"
     " FROM main.fence_token_floor_v1 ORDER BY scope, key",
     Problem::floors_unreadable, Problem::floor_changed, 5},
};

}  // namespace

const char* LockWalk::sql_of(LockPhase phase) noexcept {
  return rules[static_cast<size_t>(phase)].sql;
}

Problem LockWalk::unreadable_of(LockPhase phase) noexcept {
  return rules[static_cast<size_t>(phase)].unreadable;
}

bool LockWalk::is_sound(std::string_view scope, std::string_view key) noexcept {
  const SealKey& seal_key = context_->seal_key;
  sqlite3_stmt* row = walk.row();
  LockName name{scope, key};
  switch (current) {
    case LockPhase::home: {
      StoredHome home;
      return take_home(row, 0, seal_key, &home);
    }
    case LockPhase::life: {
      Life life;
      return take_life(row, 0, seal_key, &life);
    }
    case LockPhase::scopes: {
      StoredScope stored;
      return take_scope(row, seal_key, scope, &stored);
    }
    case LockPhase::delegations: {
      StoredDelegation delegation;
      return take_delegation(row, seal_key, &name, &delegation);
    }
    case LockPhase::waiters: {
      Waiter waiter;
      return take_waiter(row, seal_key, &name, &waiter);
    }
    case LockPhase::floors: {
      TokenFloor floor;
      return take_token_floor(row, seal_key, name, &floor);
    }
    case LockPhase::done:
      break;
  }
  return true;
}

void LockWalk::judge(VerifyReport* report) noexcept {
  const PhaseRule& rule = rules[static_cast<size_t>(current)];
  sqlite3_stmt* row = walk.row();
  std::string_view scope;
  std::string_view key;
  const bool named = read_text(row, rule.columns, &scope) && check_name(scope) == NameFault::none &&
                     read_text(row, rule.columns + 1, &key) && check_key(key) == NameFault::none;
  const bool of_key = named && current >= LockPhase::delegations;
  report->begin(named && current >= LockPhase::scopes ? scope : std::string_view(),
                of_key ? key : std::string_view());
  if (!named || (context_->seals_known && !is_sound(scope, key))) {
    report->add(rule.changed);
  } else if (sqlite3_column_int(row, rule.columns + 2) != 0) {
    report->add(Problem::delegation_ahead);
  }
}

const char* LeaseWalk::sql_of(LeasePhase) noexcept {
  return "SELECT epoch, writer, run, deadline_ms, length_ms, seal, namespace, key"
         " FROM main.fence_lease_v1 i WHERE %s ORDER BY namespace, key";
}

void LeaseWalk::judge(VerifyReport* report) noexcept {
  constexpr int col_namespace = 6;
  LogName name;
  KeyLease lease;
  const bool named = read_text(walk.row(), col_namespace, &name.ns) &&
                     read_text(walk.row(), col_namespace + 1, &name.key);
  report->begin(name.ns, name.key);
  if (!named ||
      (context_->seals_known && !take_key_lease(walk.row(), context_->seal_key, name, &lease))) {
    report->add(Problem::lease_changed);
  }
}

}  // namespace fence

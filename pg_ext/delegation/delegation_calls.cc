// delegation_release, _release_all, _recall, _accept and _scope_set.
#include "core/base/argument.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/delegation/delegation_call.h"
#include "pg_ext/delegation/delegation_queue.h"
#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/life.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/quorum.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "access/transam.h"
#include "commands/async.h"
}

namespace fence {

namespace {

constexpr char recall_channel[] = "fence_recall";

// Nobody else writes the delegation to the end of the transaction, and the commits under it are
// done.
void lock_for_change(const RecordName& name) {
  hold_lock_for(key_tag(name.hash), ExclusiveLock, settings.commit_wait);
  settle_effects();
  lock_domain_for_claim();
}

bool is_released_by(const RecordName& name, const Holding& by, const Moment& moment) {
  return may_release(read_delegation(name).delegation, by, moment);
}

}  // namespace

// (scope, key, holder, token)
FENCE_FUNCTION(fence_pg_release_delegation) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  const RecordName name = arguments.lock_name();
  const Holding by = read_holding(arguments, read_holder(arguments, 2), 3);
  check_rights_to_write(name.ns);
  check_home(name.ns);
  if (!is_released_by(name, by, moment_of(name.ns, find_life()))) {
    PG_RETURN_BOOL(false);
  }
  give_back_with_commit(name, by);
  PG_RETURN_BOOL(true);
}

// (holder)
FENCE_FUNCTION(fence_pg_release_all) {
  check_not_doomed();
  const WriterHash holder = read_holder(Arguments(fcinfo), 0);
  check_can_write();
  check_home({});
  const Life life = find_life();
  int64_t count = 0;
  auto scan = DelegationScan::listed(&holder);
  while (scan.next()) {
    const Delegation& one = scan.stored().delegation;
    const Holding by = {holder, one.token()};
    if (may_release(one, by, moment_of(scan.name().ns, life)) && may_write(scan.name().ns)) {
      give_back_with_commit(scan.name(), by);
      ++count;
    }
  }
  scan.end();
  PG_RETURN_INT64(count);
}

// (scope, key)
FENCE_FUNCTION(fence_pg_recall) {
  check_not_doomed();
  const RecordName name = Arguments(fcinfo).lock_name();
  check_rights_to_write(name.ns);
  check_alone(name, reasons::grant_in_transaction);
  check_arbiter(name, {});
  check_home(name.ns);
  begin_own_transaction();
  lock_for_change(name);
  StoredDelegation stored = read_delegation(name);
  const Moment moment = moment_of(name.ns, find_life());
  if (!is_held(stored.delegation, moment)) {
    PG_RETURN_BOOL(false);
  }
  if (stored.delegation.recalled_ms == 0) {
    stored.delegation.recalled_ms = moment.now_ms;
    write_delegation(name, stored);
    Async_Notify(recall_channel, fingerprint(stored.delegation.holder).text);
  }
  PG_RETURN_BOOL(true);
}

// (scope, key, holder, token)
// This is a separate transaction from the write. Otherwise a paused client would block its
// successor, and a REPEATABLE READ snapshot would be older than the lock.
FENCE_FUNCTION(fence_pg_accept) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  const RecordName name = arguments.lock_name();
  const Holding by = read_holding(arguments, read_holder(arguments, 2), 3);
  check_rights_to_write(name.ns);
  check_alone(name, reasons::grant_in_transaction);
  if (is_home_of(name)) {
    raise_error(about(name, reasons::accepted_at_home));
  }
  check_home(name.ns);
  begin_own_transaction();
  note_ownership_change();
  end_earlier_writers(name, tenure_of(by.holder, read_floor(name).acquired),
                      monotonic_ms() + settings.evict_after + settings.commit_wait);
  lock_for_claim(name);
  settle_namespace_rule(name.ns);
  StoredFloor stored = read_floor(name);
  const int64_t epoch = moment_of(name.ns, Life()).reign.epoch;
  const Reason* reason = judge_accept(stored.floor, by, epoch);
  if (reason != nullptr) {
    raise_error(floor_refusal(name, *reason, stored.floor, by));
  }
  flush_with_this_transaction();
  if (stored.floor.exists && stored.floor.token == by.token) {
    PG_RETURN_BOOL(false);
  }
  stored.floor = {true, by.token, by.holder};
  stored.acquired = U64FromFullTransactionId(GetTopFullTransactionId());
  write_floor(name, stored);
  PG_RETURN_BOOL(true);
}

namespace {

// What is held there now was granted without a note of how long.
int64_t longest_of_now(std::string_view scope) {
  const Moment moment = moment_of(scope, find_life());
  int64_t longest = 0;
  auto scan = DelegationScan::of_scope(scope);
  while (scan.next()) {
    if (is_held(scan.stored().delegation, moment)) {
      longest = Max(longest, scan.stored().delegation.deadline_ms - moment.now_ms);
    }
  }
  scan.end();
  return longest;
}

}  // namespace

// (scope, effects)
FENCE_FUNCTION(fence_pg_scope_set) {
  check_not_doomed();
  const Arguments arguments(fcinfo);
  const std::string_view name = arguments.name(0, reasons::bad_scope);
  Scope wanted;
  if (arguments.is_null(1) || !parse_effects(bytes_of(arguments.datum(1)), &wanted.effects)) {
    arguments.refuse(reasons::bad_effects);
  }
  check_may_administer();
  check_alone({name, {}}, reasons::grant_in_transaction);
  check_home(name);
  begin_own_transaction();
  note_ownership_change();
  hold_exclusive_in_attempts(renewals_tag());
  if (find_scope(name).effects != wanted.effects) {
    wanted.longest_ms = wanted.effects == Effects::external ? longest_of_now(name) : 0;
    wanted.incarnation = find_life().incarnation;
    write_scope(name, wanted);
  }
  flush_with_this_transaction();
  PG_RETURN_VOID();
}

}  // namespace fence

// delegation_grant, _renew and _renew_all: how a holder comes to a key, and keeps it.
#include <algorithm>

#include "core/base/argument.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/json.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/delegation/delegation_call.h"
#include "pg_ext/delegation/delegation_queue.h"
#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/delegation/receipt_store.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/life.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/commit.h"
#include "pg_ext/txn/quorum.h"
#include "pg_ext/txn/released_locks.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "access/transam.h"
#include "access/xlog.h"
#include "commands/sequence.h"
}

namespace fence {

namespace {

GrantRequest read_request(Arguments arguments) {
  GrantRequest request;
  request.name = arguments.lock_name();
  request.holder = read_holder(arguments, 2);
  request.lease_ms =
      arguments.bounded(3, least_delegation_ms, most_delegation_ms, reasons::bad_delegation_ms);
  request.wait_ms = arguments.bounded(4, 0, most_wait_ms, reasons::bad_wait_ms);
  if (!arguments.is_null(5)) {
    request.id = arguments.name(5, reasons::bad_request_id);
  }
  if (!arguments.is_null(6)) {
    request.requester.node = arguments.name(6, reasons::bad_node);
  }
  if (!arguments.is_null(7)) {
    request.requester.epoch =
        arguments.bounded(7, 1, greatest_number, reasons::bad_membership_epoch);
  }
  return request;
}

// ZF017, at once.
void check_quarantine(const RecordName& name, const Moment& moment) {
  const int64_t left = quarantine_ms(find_scope(name.ns), moment);
  if (left > 0) {
    Refusal refusal = about(name, reasons::quarantined, left);
    refusal.of_delegation = true;
    raise_error(refusal);
  }
}

int64_t next_counter(const RecordName& name, const Delegation& stored, const Moment& moment) {
  const int64_t counter = nextval_internal(relations().delegation_counter, false);
  const Reason* reason = judge_counter(counter, stored, find_life().forgotten, moment);
  if (reason != nullptr) {
    raise_error(lock_refusal(name, *reason, stored, nullptr));
  }
  return counter;
}

// What the one before has committed must not vanish under the next one. His own commits may have
// waited for no flush; this one comes after them in the WAL. Returns what is noted of the next
// one's.
uint64_t secure_predecessor(const StoredDelegation& before, const WriterHash& holder) {
  const Delegation& one = before.delegation;
  bool unflushed = one.exists && before.flush_to > GetFlushRecPtr(nullptr);
  if (one.exists && one.holder != holder && (!one.released || unflushed)) {
    flush_with_this_transaction();
    unflushed = false;
  }
  return unflushed || commits_unflushed() ? unknown_position : 0;
}

// A promoted standby waits out the leases of an external scope from its promotion on. That covers
// only leases which began while it still followed this server.
void note_holder(std::string_view scope) {
  if (find_scope(scope).effects == Effects::external) {
    note_ownership_change();
  }
}

// After the last lock that is waited for, renewals_tag() among them.
StoredDelegation store_grant(const GrantRequest& request, const Turn& turn) {
  note_lease(request.name.ns, request.lease_ms, turn.moment.reign.incarnation);
  note_holder(request.name.ns);
  const StoredDelegation& before = turn.stored;
  if (!before.delegation.exists) {
    sweep_page(turn.moment);
  }
  StoredDelegation stored = before;
  stored.flush_to = secure_predecessor(before, request.holder);
  const int64_t counter = next_counter(request.name, before.delegation, turn.moment);
  check_room(request.name, request.holder, counter, turn.moment);
  take(request.holder, turn.verdict, counter, request.lease_ms, turn.moment, &stored.delegation);
  stored.acquired = U64FromFullTransactionId(GetTopFullTransactionId());
  stored.request = request.id;
  write_delegation(request.name, stored);
  return stored;
}

// After lock_for_renewal(), and under a lock of renewals_tag().
StoredDelegation store_renewal(const RecordName& name, int64_t lease_ms, const Moment& moment,
                               const StoredDelegation& before) {
  note_lease(name.ns, lease_ms, moment.reign.incarnation);
  note_holder(name.ns);
  StoredDelegation stored = before;
  renew(next_counter(name, before.delegation, moment), lease_ms, moment, &stored.delegation);
  write_delegation(name, stored);
  return stored;
}

GrantReceipt grant(const GrantRequest& request, const Turn& turn) {
  if (turn.verdict.action == GrantVerdict::Action::repeat) {
    note_holder(request.name.ns);
    if (read_receipt(request.mark()).flushed) {
      flush_with_this_transaction();
    }
    return turn.verdict.answer;
  }
  StoredDelegation stored = turn.stored;
  if (turn.verdict.action == GrantVerdict::Action::take) {
    stored = store_grant(request, turn);
  } else {
    stored.request = request.id.empty() ? stored.request : request.id;
    stored = store_renewal(request.name, request.lease_ms, turn.moment, stored);
  }
  const GrantReceipt receipt = receipt_for(stored.delegation);
  if (!request.id.empty()) {
    store_receipt(request.mark(), receipt, turn.moment);
  }
  return receipt;
}

JsonbValue json_string(std::string_view text) {
  JsonbValue value;
  value.type = jbvString;
  value.val.string = {static_cast<int>(text.size()), const_cast<char*>(text.data())};
  return value;
}

// What put_grant() spells. To parse that text would be a sixth of a grant's work.
Datum answer(const GrantReceipt& receipt) {
  const auto token = spell_token(receipt.token);
  char left[MAXINT8LEN + 1];
  pg_lltoa(std::max<int64_t>(receipt.deadline_ms - boottime_ms(), 0), left);
  JsonbValue recovery;
  recovery.type = jbvBool;
  recovery.val.boolean = receipt.recovery;
  // In the order of jsonb: shorter names first.
  JsonbPair members[] = {{json_string("home"), json_string(home_now().name), 0},
                         {json_string("token"), json_string(token.view()), 1},
                         {json_string("recovery"), recovery, 2},
                         {json_string("remaining_ms"), json_string(left), 3}};
  JsonbValue object;
  object.type = jbvObject;
  object.val.object = {lengthof(members), members};
  return JsonbPGetDatum(JsonbValueToJsonb(&object));
}

}  // namespace

// (scope, key, holder, lease_ms, wait_ms, request_id, node, membership_epoch)
FENCE_FUNCTION(fence_pg_grant) {
  check_not_doomed();
  GrantRequest request = read_request(Arguments(fcinfo));
  check_rights_to_write(request.name.ns);
  check_alone(request.name, reasons::grant_in_transaction);
  check_arbiter(request.name, request.requester);
  if (!request.requester.epoch.known) {
    request.requester.epoch = home_now().membership.epoch;  // another one ends the wait
  }
  check_home(request.name.ns);
  begin_own_transaction();
  check_quarantine(request.name, moment_of(request.name.ns, Life()));
  begin_life_if_new();
  PG_RETURN_DATUM(answer(grant(request, wait_for_turn(request))));
}

// (scope, key, holder, token, lease_ms)
FENCE_FUNCTION(fence_pg_renew_delegation) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  const RecordName name = arguments.lock_name();
  const Holding by = read_holding(arguments, read_holder(arguments, 2), 3);
  const int64_t lease_ms =
      arguments.bounded(4, least_delegation_ms, most_delegation_ms, reasons::bad_delegation_ms);
  check_rights_to_write(name.ns);
  check_alone(name, reasons::grant_in_transaction);
  check_arbiter(name, {});
  check_home(name.ns);
  begin_own_transaction();
  lock_holder(by.holder);
  lock_for_renewal(name);
  settle_effects();
  settle_membership(name, {});
  const StoredDelegation stored = read_delegation(name);
  const Moment moment = moment_of(name.ns, find_life());
  const Reason* reason = judge_renewal(stored.delegation, by, is_waited_for(name), moment);
  if (reason != nullptr) {
    raise_error(lock_refusal(name, *reason, stored.delegation, &by));
  }
  const Delegation renewed = store_renewal(name, lease_ms, moment, stored).delegation;
  PG_RETURN_DATUM(answer({renewed.token(), renewed.deadline_ms, false}));
}

namespace {

int compare_names(const void* left, const void* right) {
  CHECK_FOR_INTERRUPTS();
  const auto& one = *static_cast<const RecordName*>(left);
  const auto& other = *static_cast<const RecordName*>(right);
  const int by_scope = one.ns.compare(other.ns);
  return by_scope != 0 ? by_scope : one.key.compare(other.key);
}

std::string_view kept(std::string_view text) {
  return {pnstrdup(text.data(), text.size()), text.size()};
}

// Those that the holder has where the caller may write, by scope and key.
int find_own_locks(const WriterHash& holder, RecordName** locks) {
  int count = 0;
  int room = 64;
  *locks = static_cast<RecordName*>(palloc(sizeof **locks * static_cast<size_t>(room)));
  const Life life = find_life();
  auto scan = DelegationScan::listed(&holder);
  while (scan.next()) {
    const Delegation& one = scan.stored().delegation;
    if (!is_held(one, moment_of(scan.name().ns, life)) || !may_write(scan.name().ns)) {
      continue;
    }
    if (count == room) {
      room *= 2;
      *locks =
          static_cast<RecordName*>(repalloc(*locks, sizeof **locks * static_cast<size_t>(room)));
    }
    const RecordName& name = scan.name();
    (*locks)[count++] = {kept(name.ns), kept(name.key), name.hash, name.kind};
  }
  scan.end();
  qsort(*locks, static_cast<size_t>(count), sizeof **locks, compare_names);
  return count;
}

}  // namespace

// (holder, lease_ms). Each by its own lock, so that nobody else is waited for; very many by the one
// lock that keeps everybody from granting and giving back.
FENCE_FUNCTION(fence_pg_renew_all) {
  check_not_doomed();
  const Arguments arguments(fcinfo);
  const WriterHash holder = read_holder(arguments, 0);
  const int64_t lease_ms =
      arguments.bounded(1, least_delegation_ms, most_delegation_ms, reasons::bad_delegation_ms);
  check_can_write();
  check_alone({}, reasons::grant_in_transaction);
  check_home({});
  begin_own_transaction();
  lock_holder(holder);
  RecordName* locks = nullptr;
  const int count = find_own_locks(holder, &locks);
  const bool many = count > most_marked;
  if (many) {
    hold_lock_past_idle(renewals_tag(), ShareLock);
  } else {
    settle_effects();
  }
  settle_rules();
  JsonResult json;
  json.put("[");
  for (int i = 0; i < count; ++i) {
    CHECK_FOR_INTERRUPTS();
    const RecordName& name = locks[i];
    if (!many && !try_lock_for_renewal(name)) {
      continue;
    }
    const StoredDelegation stored = read_delegation(name);
    const Moment moment = moment_of(name.ns, find_life());
    const Holding by = {holder, stored.delegation.token()};
    if (judge_renewal(stored.delegation, by, is_waited_for(name), moment) != nullptr) {
      continue;
    }
    const Delegation renewed = store_renewal(name, lease_ms, moment, stored).delegation;
    put_renewed(name.ns, name.key, renewed.token(), renewed.deadline_ms - boottime_ms(), &json);
  }
  json.put("]");
  PG_RETURN_DATUM(json.as_jsonb());
}

}  // namespace fence

// A request's way to a key that others have or want: a fair queue in the server's lock table, whose
// first one looks for its turn while the others sleep.
#ifndef FENCE_PG_EXT_DELEGATION_QUEUE_H
#define FENCE_PG_EXT_DELEGATION_QUEUE_H

#include "core/delegation/delegation.h"
#include "core/delegation/membership.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"
#include "pg_ext/delegation/delegation_call.h"
#include "pg_ext/delegation/delegation_store.h"

namespace fence {

struct GrantRequest {
  RecordName name;
  WriterHash holder{};
  int64_t lease_ms = 0;
  int64_t wait_ms = 0;
  std::string_view id;  // request_id; empty: none
  Requester requester;

  RequestMark mark() const { return mark_request(name.ns, name.key, holder, id); }
};

// What is to be done for the request, and the locks that go with it: to take the key, or to renew
// it, all that it needs; none to repeat an answer.
struct Turn {
  StoredDelegation stored;
  GrantVerdict verdict;
  Moment moment;
};

// Waits at most request.wait_ms for another holder, then ZF016; for longer only to a commit under
// way. ZF011 too many wait, ZF015 the membership has changed, ZF016 the wait was ended. One that
// waits ends sessions that have asserted an earlier delegation of the key and wait for their
// clients for fence.evict_after.
Turn wait_for_turn(const GrantRequest& request);

// Does anybody else wait for the key?
bool is_waited_for(const RecordName& name);
// The same of any key of the scope.
bool is_scope_waited_for(std::string_view scope);

// Nobody changes where the effects of a scope are any more, nor renews very many delegations at
// once.
void settle_effects();
// Nobody changes the membership any more; refuses where this database does not arbitrate by now.
void settle_membership(const RecordName& name, const Requester& requester);

// Renewals of one holder come one after another. Commits under his delegations go on beside them.
void lock_holder(const WriterHash& holder);
// After lock_holder(): nobody grants it or gives it back to the end of the transaction.
void lock_for_renewal(const RecordName& name);
// The same at once, or not at all: then it is being granted, given back or recalled.
bool try_lock_for_renewal(const RecordName& name);

// Sessions that hold up who has, or wants, a record lock: those that wait for their clients are
// ended.

// Transactions that have asserted the key under another tenure (see tenure_of), be it of the same
// holder: ends each that has waited for its client for fence.evict_after, and waits for that until
// the deadline (see clock.h) at most. Not for one that is at work, nor for a superuser's that the
// caller may not end.
void end_earlier_writers(const RecordName& name, const Claimant& tenure, int64_t deadline);

// The same for who has the key, and also waits for those at work. It ends when he has lost the key:
// his successor then waits for him. Those left at the deadline go to the watchdog.
void outlast_earlier_writers(const RecordName& name, const Claimant& tenure, const Holding& by,
                             int64_t deadline);

// The same of who holds a lock that Exclusive has to wait for: a call about record locks whose
// client has not read the answer to the end. He is watched from one call to another, so that who
// does not wait can end him, too.
void end_idle_blockers(const RecordName& name, const LOCKTAG& tag, int64_t deadline);

// How many delegations there may be, and what becomes of those that are over.

// ZF011 where this database, or the holder, has as many delegations as it may. counter: of the
// token that is to be given. Grants under way are not counted.
void check_room(const RecordName& name, const WriterHash& holder, int64_t counter,
                const Moment& moment);

// Before a key is locked for the first time: deletes some of those that nobody has held for long,
// at most as many as stand on one page.
void sweep_page(const Moment& moment);

}  // namespace fence

#endif

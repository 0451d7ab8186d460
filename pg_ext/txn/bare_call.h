// Is a call all that its transaction does?
#ifndef FENCE_PG_EXT_BARE_CALL_H
#define FENCE_PG_EXT_BARE_CALL_H

#include "pg_ext/base/server.h"
#include "pg_ext/call/arguments.h"

namespace fence {

// True where the server commits right after this call, without waiting for anything
// and above all not for the client: then the ownership can be checked a last time at
// the end of the call, and a refusal comes before the result row. When in doubt,
// false: the check at commit is always right.
bool is_bare_call(FunctionCallInfo call);

// Whether a statement of the client is at work, rather than a commit: by then the portals
// of the client are closed, or, during a COMMIT in a procedure, have neither owner nor snapshot.
// Those that functions open say nothing. When in doubt, false: the caller then checks at once.
bool runs_a_client_statement();

// No transaction is open but the one of this statement.
bool in_autocommit();
// Whether more statements can follow in this transaction: in a transaction block, a DO block or a
// procedure. The last two can COMMIT only outside a transaction block.
bool may_go_on();
// In autocommit, but an earlier statement of a pipeline belongs to the same transaction.
bool in_pipeline();
// Outside a block: whether the client has already asked for the commit after this statement.
bool is_last_statement();

// In autocommit with the client's Sync at hand: commit before success is reported, so
// that a refusal at commit replaces the report. (A driver that has read "done" may
// well drop the error behind it.)
void commit_before_report();
// The same whatever comes next: for calls that are a transaction of their own.
void commit_at_once();

// Calls that are a transaction of their own: publish, grants, and what administrators do.

// Whether this is an autocommit statement in which Fence has done nothing yet.
bool is_alone();

// ZF012 where a transaction is open: frozen inside, such a call would hold up every other
// writer of the key.
void check_alone(const RecordName& name, const Reason& reason = reasons::claim_in_transaction);

// From here on the transaction is this call's: it commits at once, also where the call is
// refused (its locks are not for keeping), and nothing else can be done in it.
void begin_own_transaction();

// For calls that no namespace's right covers: 25006 in a read-only transaction or on a
// standby. Who may call them is EXECUTE's to say.
void check_may_administer();

}  // namespace fence

#endif

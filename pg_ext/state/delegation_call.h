// What the calls about delegations have in common: their arguments, who arbitrates, when it is, and
// what is said where they are refused.
#ifndef FENCE_PG_EXT_DELEGATION_CALL_H
#define FENCE_PG_EXT_DELEGATION_CALL_H

#include "core/delegation/delegation.h"
#include "core/delegation/membership.h"
#include "pg_ext/engine/arguments.h"
#include "pg_ext/state/delegation_store.h"
#include "pg_ext/state/life.h"

namespace fence {

WriterHash read_holder(const Arguments& arguments, int argument);
// What is no token at all is not refused here: it is not the live one.
Holding read_holding(const Arguments& arguments, const WriterHash& holder, int argument);

// Refuses where this database does not arbitrate the key for the requester: ZF012, ZF014, ZF015,
// ZF018, ZF019.
void check_arbiter(const RecordName& name, const Requester& requester);
// Is it the home of the key now? Refuses where nobody can tell: ZF012, ZF019.
bool is_home_of(const RecordName& name);

// Under what delegations of the scope are judged right now.
Moment moment_of(std::string_view scope, const Life& life);

// by: who asserted what; nullptr: a grant, which asserts nothing.
Refusal lock_refusal(const RecordName& name, const Reason& reason, const Delegation& stored,
                     const Holding* by);

}  // namespace fence

#endif

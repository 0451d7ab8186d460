// A write to one key by its owner, or without an epoch if the mode allows that. Appends, trims,
// values and renewals all take this path.
#ifndef FENCE_SQLITE_EXT_OWNER_WRITE_H
#define FENCE_SQLITE_EXT_OWNER_WRITE_H

#include "sqlite_ext/state/log_store.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// Reads the log, and refuses unless the caller may write to it. `rule` is what the namespace's mode
// is asked.
LogState read_owned_log(Call& call, const OwnerCall& caller, ModeRule rule = judge_mode);

// Refuses if the application's transaction has used the key at another epoch.
void check_epoch_used(Call& call, const OwnerCall& caller);
// Tells that check about this call.
void remember_epoch(Call& call, const OwnerCall& caller);

// The call has taken the key over or deleted it. That asserts the key, in place of any earlier
// assertion, until it is rolled back. The earlier one need not be checked again: SQLite gives no
// write lock to a transaction whose snapshot another commit has outdated.
void remember_claim(Call& call, const OwnerCall& caller);

// Call this before an unfenced call stores content. A key that does not live begins to, and has no
// owner.
void bring_to_life(Call& call, const OwnerCall& caller, LogState& log);

// Does what read_owned_log does, and may check more. As a Judge, it must use the call that it is
// given.
using OwnerJudge = FunctionRef<LogState(Call&)>;
// Goes on from there, under main's write lock.
using OwnerWrite = FunctionRef<WriteOutcome(LogState&)>;

WriteOutcome run_owner_write(Call& call, const OwnerCall& caller, OwnerJudge judge,
                             OwnerWrite write);
WriteOutcome run_owner_write(Call& call, const OwnerCall& caller, OwnerWrite write);

// The same for a write that leaves its LogState exact. The connection then need not read the log
// again for the next such write (see known_logs.h). `check` refuses a caller who may not write to
// the log.
void run_known_write(Call& call, const OwnerCall& caller,
                     FunctionRef<void(Call&, const LogState&)> check, OwnerWrite write);
void run_known_write(Call& call, const OwnerCall& caller, OwnerWrite write);

}  // namespace fence

#endif

// The sessions that hold a lock, and ending those that stay idle. Declared in key_lock.h.
#include <signal.h>

#include "core/base/escape.h"
#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/lock/key_lock.h"

extern "C" {
#include "storage/lmgr.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"
}

namespace fence {

namespace {

int64_t evictions = 0;

// An idle session has no wait event just after its reply, or when the server has woken it, such as
// to update its caches. On a busy machine, it can then wait long for a processor.
bool in_client_wait(const VirtualTransactionId& id, const PGPROC* process) {
  const uint32 event = *const_cast<const volatile uint32*>(&process->wait_event_info);
  return event == WAIT_EVENT_CLIENT_READ || event == WAIT_EVENT_CLIENT_WRITE ||
         compat::find_state(id).is_idle;
}

}  // namespace

PGPROC* find_process(const VirtualTransactionId& id) {
  PGPROC* process = compat::process_of(id);
  const bool open = process != nullptr && process->pid != 0 && process != MyProc &&
                    compat::transaction_of(process) == id.localTransactionId;
  return open ? process : nullptr;
}

Holders find_holders(const LOCKTAG& tag, LOCKMODE mode) {
  Holders holders;
  holders.ids = GetLockConflicts(&tag, mode, &holders.count);
  return holders;
}

bool contains(const Holders& holders, const VirtualTransactionId& id) {
  for (int i = 0; i < holders.count; ++i) {
    if (VirtualTransactionIdEquals(holders.ids[i], id)) {
      return true;
    }
  }
  return false;
}

bool may_any_be_due() {
  const TimestampTz due = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), -settings.evict_after);
  for (int i = 0; i < MaxBackends; ++i) {
    const volatile PgBackendStatus& one = compat::all_statuses()[i];
    // Any state counts, because a session that is paused inside a pipeline stays "active".
    const bool unchanged = one.st_xact_start_timestamp != 0 && one.st_state_start_timestamp <= due;
    if (one.st_procpid > 0 && one.st_procpid != MyProcPid && one.st_databaseid == MyDatabaseId &&
        (unchanged || one.st_state == STATE_DISABLED)) {
      return true;
    }
  }
  return false;
}

bool is_gone(const VirtualTransactionId& id) { return VirtualXactLock(id, false); }

int64_t honoured_until(const VirtualTransactionId& id) {
  const PGPROC* process = find_process(id);
  if (process == nullptr || !layer(Layer::honours_open)) {
    return 0;
  }
  uint64_t latest = 0;
  LockData* all = GetLockStatusData();
  for (const LockInstanceData* one = all->locks; one < all->locks + all->nelements; ++one) {
    const LOCKTAG& tag = one->locktag;
    if (one->pid == process->pid && tag.locktag_type == LOCKTAG_ADVISORY &&
        tag.locktag_field4 == tag_deadline) {
      latest = Max(latest, uint64_t{tag.locktag_field2} << 32 | tag.locktag_field3);
    }
  }
  pfree(all->locks);
  pfree(all);
  return static_cast<int64_t>(latest);
}

bool may_terminate(const VirtualTransactionId& id) {
  const PGPROC* process = find_process(id);
  return process == nullptr || superuser() ||
         (OidIsValid(process->roleId) && !superuser_arg(process->roleId));
}

char* describe_for_log(const RecordName& name, MemoryContext memory) {
  const size_t size = 6 * (name.ns.size() + name.key.size()) + 64;  // an escape has 6 bytes
  char* text = static_cast<char*>(MemoryContextAlloc(memory, size));
  TextSink sink(text, size);
  if (name.ns.empty()) {
    sink.put("a lock that covers many keys");
    return text;
  }
  if (name.kind == Kind::key || name.kind == Kind::delegation) {
    sink.put("key ");
    put_quoted(name.key, &sink);
    sink.put(name.kind == Kind::key ? " in namespace " : " in scope ");
  } else {
    sink.put("shard space ");
  }
  put_quoted(name.ns, &sink);
  return text;
}

// Not sent to the client: this may be a commit, which must not wait for it.
void log_eviction(const Eviction& eviction, const char* key) {
  ereport(LOG_SERVER_ONLY,
          (errmsg("fence terminated process %d, which was %s for " INT64_FORMAT
                  " ms, so that process %d can use %s",
                  eviction.pid, eviction.blocked ? "blocked on a lock" : "idle in a transaction",
                  eviction.waited_ms, MyProcPid, key),
           errhidestmt(true), errhidecontext(true)));  // they show the writer
}

int64_t count_evictions() { return evictions; }

void note_eviction() { ++evictions; }

bool IdleWatch::is_due(const VirtualTransactionId& id) { return is_due(id, find_process(id)); }

bool IdleWatch::is_due(const VirtualTransactionId& id, const PGPROC* process) {
  // A terminated session keeps its locks while it aborts, and would look as if it were at work.
  if (terminated_ && VirtualTransactionIdEquals(id, id_)) {
    return true;
  }
  if (process == nullptr || !in_client_wait(id, process)) {
    since_ = 0;
    return false;
  }
  const compat::SessionState state = compat::find_state(id);
  if (since_ == 0 || !VirtualTransactionIdEquals(id, id_) || state.changes != changes_) {
    id_ = id;
    terminated_ = false;
    changes_ = state.changes;
    // In a pipeline it is "active" all the while: then it waits since now at least.
    const long waited =
        state.is_idle ? TimestampDifferenceMilliseconds(state.began, GetCurrentTimestamp()) : 0;
    since_ = monotonic_ms() - waited;
  }
  return idle_ms() > settings.evict_after;
}

int64_t IdleWatch::idle_ms() const { return monotonic_ms() - since_; }

bool IdleWatch::end_holder(const RecordName& name) {
  if (terminated_) {
    return true;
  }
  const PGPROC* process = find_process(id_);
  if (process == nullptr || !may_terminate(id_)) {
    return false;
  }
  const int pid = process->pid;
  // The last look: what commits does not wait for its client.
  if (find_process(id_) != process || !in_client_wait(id_, process) || kill(pid, SIGTERM) != 0) {
    return false;
  }
  terminated_ = true;
  note_eviction();
  log_eviction({pid, idle_ms(), false}, describe_for_log(name, CurrentMemoryContext));
  return true;
}

}  // namespace fence

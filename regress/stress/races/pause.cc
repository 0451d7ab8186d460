// A library for PostgreSQL that lets backend.py run a call step by step. At each pause point, the
// backend sends the point's name over a socket, and waits for a reply.
#include <sys/socket.h>
#include <sys/un.h>

#include <initializer_list>

#include "pg_ext/base/server.h"

extern "C" {
#include "parser/parse_func.h"
#include "storage/latch.h"

PG_MODULE_MAGIC;
}

namespace {

int channel = -1;

void pause_at(const char* point) {
  char reply = 0;
  // The server's signal handlers restart both calls.
  if (channel >= 0 &&
      (send(channel, point, strlen(point), 0) < 0 || recv(channel, &reply, 1, 0) != 1)) {
    ereport(FATAL, (errcode(ERRCODE_CONNECTION_FAILURE), errmsg("the search for races has ended")));
  }
}

// These are the tables through which one call can change the result of another.
bool is_shared(const char* table) {
  for (const char* one :
       {"record", "lease", "handover", "campaign", "entry", "value", "namespace"}) {
    if (table != nullptr && strcmp(table, one) == 0) {
      return true;
    }
  }
  return false;
}

void end_statement(QueryDesc* query) {
  standard_ExecutorEnd(query);
  const List* tables = query->plannedstmt->relationOids;
  for (int i = 0; i < list_length(tables); ++i) {
    if (is_shared(get_rel_name(list_nth_oid(tables, i)))) {
      pause_at(psprintf("table: %.200s", query->sourceText));
      return;
    }
  }
}

void end_transaction(XactEvent event, void*) {
  if (event == XACT_EVENT_PRE_COMMIT) {
    pause_at("commit");
  }
}

}  // namespace

// Takes the socket's path. It must come before the session loads Fence, because the server runs
// the earliest callback last, and the pause belongs after Fence's check at commit.
FENCE_FUNCTION(start_pausing) {
  sockaddr_un address = {AF_UNIX, {}};
  strlcpy(address.sun_path, PG_GETARG_CSTRING(0), sizeof address.sun_path);
  channel = socket(AF_UNIX, SOCK_SEQPACKET, 0);
  if (connect(channel, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) {
    elog(ERROR, "could not connect to %s: %m", address.sun_path);
  }
  ExecutorEnd_hook = end_statement;
  RegisterXactCallback(end_transaction, nullptr);
  PG_RETURN_BOOL(true);
}

// For the SQL edition, this takes the name of a built-in function, which has become real_NAME.
FENCE_FUNCTION(wrap_builtin) {
  const char* name = get_func_name(fcinfo->flinfo->fn_oid);
  pause_at(strcmp(name, "pg_sleep") == 0 ? "sleep" : psprintf("lock: %s", name));
  Oid* types = nullptr;
  int count = 0;
  get_func_signature(fcinfo->flinfo->fn_oid, &types, &count);
  List* real_name = lappend(NIL, makeString(psprintf("real_%s", name)));
  FmgrInfo real;
  fmgr_info(LookupFuncName(real_name, count, types, false), &real);
  return real.fn_addr(fcinfo);
}

// The extension calls these once it is linked with --wrap, which dictates their names.
// NOLINTBEGIN(readability-identifier-naming)
extern "C" {

LockAcquireResult __wrap_LockAcquire(const LOCKTAG* tag, LOCKMODE mode, bool session, bool tries) {
  pause_at(psprintf("lock: %s on objsubid %d", GetLockmodeName(tag->locktag_lockmethodid, mode),
                    tag->locktag_field4));
  return LockAcquire(tag, mode, session, tries);
}

void __wrap_table_close(Relation table, LOCKMODE mode) {
  const NameData name = table->rd_rel->relname;
  table_close(table, mode);
  if (is_shared(name.data)) {
    pause_at(psprintf("table: %s", name.data));
  }
}

int __wrap_WaitLatch(Latch* latch, int events, long timeout_ms, uint32 reason) {
  pause_at("sleep");
  return WaitLatch(latch, events, timeout_ms, reason);
}
}
// NOLINTEND(readability-identifier-naming)

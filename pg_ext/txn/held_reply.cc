#include "pg_ext/txn/held_reply.h"

#include "pg_ext/base/server.h"

extern "C" {
#include "libpq/libpq.h"
#include "storage/latch.h"
#include "tcop/tcopprot.h"
}

namespace fence {

namespace {

// The result of the statement that changed ownership. Beyond this, rows are sent as they come. The
// completion of their statement still waits.
constexpr size_t most_result_bytes = size_t{64} << 20;
// Once that statement is complete no more is held than the server would buffer, so a client that
// stops reading a later result is evicted as under policy local.
constexpr size_t most_later_bytes = 8192;

struct Header {
  size_t size;
  char type;
};

const PQcommMethods* direct = nullptr;  // nullptr: nothing is held
PQcommMethods holding;
StringInfoData held;  // each message behind its Header
size_t most_held_bytes = 0;
int rows_begin = 0;  // in `held`: only the result of an unfinished statement follows
bool after_notice = false;
bool transaction_ended = false;
bool silenced = false;

void send_held() {
  while (held.cursor < held.len) {
    Header header{};
    std::memcpy(&header, held.data + held.cursor, sizeof header);
    const char* body = held.data + held.cursor + sizeof header;
    held.cursor += static_cast<int>(sizeof header + header.size);
    direct->putmessage(header.type, body, header.size);
  }
  resetStringInfo(&held);
  rows_begin = 0;
}

void stop_holding() {
  if (silenced) {
    return;
  }
  send_held();
  PqCommMethods = direct;
  direct = nullptr;
  if (static_cast<size_t>(held.maxlen) > most_later_bytes) {
    pfree(held.data);
    held.data = nullptr;
  }
}

// DataRow, CopyData, CopyDone and FunctionCallResponse. The commit can still fail after each of
// them.
bool is_result(char type) { return type == 'D' || type == 'd' || type == 'c' || type == 'V'; }

void hold_message(char type, const char* body, size_t size) {
  const Header header = {size, type};
  enlargeStringInfo(&held, static_cast<int>(sizeof header + size));  // no header without its body
  appendBinaryStringInfo(&held, reinterpret_cast<const char*>(&header), sizeof header);
  appendBinaryStringInfo(&held, body, static_cast<int>(size));
  rows_begin = is_result(type) ? rows_begin : held.len;
}

int put_message(char type, const char* body, size_t size) {
  if (silenced) {
    return 0;
  }
  after_notice = type == 'N';
  if (after_notice) {
    return direct->putmessage(type, body, size);
  }
  if (type == 'E') {
    // The server reports an error with interrupts held off and before it releases any lock, so
    // nobody could end a long send. The result of a failed statement is of no use.
    held.len = rows_begin;
  }
  if (type == 'E' || transaction_ended) {
    stop_holding();
    return PqCommMethods->putmessage(type, body, size);
  }
  most_held_bytes = type == 'C' || type == 's' ? most_later_bytes : most_held_bytes;
  // An error drops only a result, so anything else must stay small enough to be sent before one.
  const size_t most_bytes = is_result(type) ? most_held_bytes : most_later_bytes;
  if (static_cast<size_t>(held.len) + size > most_bytes) {
    send_held();
    return direct->putmessage(type, body, size);
  }
  hold_message(type, body, size);
  return 0;
}

// Except behind a notice, a flush means that the server is about to wait for the client.
int flush() {
  const auto flush_direct = direct->flush;
  if (!after_notice) {
    stop_holding();
  }
  after_notice = false;
  return flush_direct();
}

// The server sends nothing more after a terminated wait, so this cannot be left until later.
void send_fatal(const char* message, const char* hint) {
  char fields[1024];
  const int length = snprintf(fields, sizeof fields, "SFATAL%cVFATAL%cC08007%cM%s%cH%s%c", 0, 0, 0,
                              message, 0, hint, 0);
  const size_t size = static_cast<size_t>(length) + 1;
  const PQcommMethods* ours = PqCommMethods;
  PqCommMethods = direct;  // putmessage_noblock() calls through it
  if (MyProcPort != nullptr) {
    // Without blocking, since the commit has its locks and cannot be interrupted.
    pq_putmessage_noblock('E', fields, size);
    pq_flush_if_writable();
  } else {
    // A background worker sends to a queue in shared memory, whose putmessage_noblock() always
    // raises an error. Its reader is a process of the server, not a client that may have paused.
    pq_putmessage('E', fields, size);
  }
  PqCommMethods = ours;
}

}  // namespace

void hold_reply() {
  transaction_ended = false;
  if (direct != nullptr || whereToSendOutput != DestRemote) {
    return;
  }
  if (held.data == nullptr) {
    MemoryContext outer = MemoryContextSwitchTo(TopMemoryContext);
    initStringInfo(&held);
    MemoryContextSwitchTo(outer);
  }
  most_held_bytes = most_result_bytes;
  direct = PqCommMethods;
  holding = *direct;
  holding.putmessage = put_message;
  holding.flush = flush;
  PqCommMethods = &holding;
}

void release_reply() { transaction_ended = true; }

void end_session_in_doubt(const char* message, const char* hint) {
  ereport(LOG_SERVER_ONLY, (errcode(ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN), errmsg("%s", message),
                            errhidestmt(true), errhidecontext(true)));  // they show the writer
  if (direct != nullptr) {
    send_fatal(message, hint);
    silenced = true;
  }
  ProcDiePending = true;
  InterruptPending = true;
  SetLatch(MyLatch);
}

}  // namespace fence

#include "pg_ext/engine/held_reply.h"

#include "pg_ext/base/server.h"

extern "C" {
#include "libpq/libpq.h"
#include "storage/latch.h"
#include "tcop/tcopprot.h"
}

namespace fence {

namespace {

// Beyond this, rows are sent as they come. The completion of their statement still waits.
constexpr size_t most_held_bytes = size_t{64} << 20;
constexpr int kept_buffer_bytes = 8192;

struct Header {
  size_t size;
  char type;
};

const PQcommMethods* direct = nullptr;  // nullptr: nothing is held
PQcommMethods holding;
StringInfoData held;  // each message behind its Header
bool after_notice = false;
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
}

int put_message(char type, const char* body, size_t size) {
  if (silenced) {
    return 0;
  }
  after_notice = type == 'N';
  if (after_notice) {
    return direct->putmessage(type, body, size);
  }
  if (type == 'E' || static_cast<size_t>(held.len) + size > most_held_bytes) {
    send_held();
    return direct->putmessage(type, body, size);
  }
  const Header header = {size, type};
  enlargeStringInfo(&held, static_cast<int>(sizeof header + size));  // no header without its body
  appendBinaryStringInfo(&held, reinterpret_cast<const char*>(&header), sizeof header);
  appendBinaryStringInfo(&held, body, static_cast<int>(size));
  return 0;
}

// Except behind a notice, a flush means that the server is about to wait for the client.
int flush() {
  const auto flush_direct = direct->flush;
  if (!after_notice) {
    release_reply();
  }
  after_notice = false;
  return flush_direct();
}

}  // namespace

void hold_reply() {
  if (direct != nullptr || whereToSendOutput != DestRemote) {
    return;
  }
  if (held.data == nullptr) {
    MemoryContext outer = MemoryContextSwitchTo(TopMemoryContext);
    initStringInfo(&held);
    MemoryContextSwitchTo(outer);
  }
  direct = PqCommMethods;
  holding = *direct;
  holding.putmessage = put_message;
  holding.flush = flush;
  PqCommMethods = &holding;
}

void release_reply() {
  if (direct == nullptr || silenced) {
    return;
  }
  send_held();
  PqCommMethods = direct;
  direct = nullptr;
  if (held.maxlen > kept_buffer_bytes) {
    pfree(held.data);
    held.data = nullptr;
  }
}

void end_session_in_doubt(const char* message, const char* hint) {
  ereport(LOG_SERVER_ONLY, (errcode(ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN), errmsg("%s", message),
                            errhidestmt(true), errhidecontext(true)));  // they show the writer
  if (direct != nullptr) {
    char fields[1024];
    const int size = snprintf(fields, sizeof fields, "SFATAL%cVFATAL%cC08007%cM%s%cH%s%c", 0, 0, 0,
                              message, 0, hint, 0);
    direct->putmessage('E', fields, static_cast<size_t>(size) + 1);
    direct->flush();
    silenced = true;
  }
  ProcDiePending = true;
  InterruptPending = true;
  SetLatch(MyLatch);
}

}  // namespace fence

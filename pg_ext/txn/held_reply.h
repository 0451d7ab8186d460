// Keeps results from the client until their transaction has committed. The server's own buffer does
// not: it is sent when it is full, and with every notice, such as that of a cancelled wait.
#ifndef FENCE_PG_EXT_HELD_REPLY_H
#define FENCE_PG_EXT_HELD_REPLY_H

namespace fence {

// Holds every message but notices. They are released early if the server must answer before the
// commit: with an error, in a transaction block, or for a client that sends Flush. A background
// worker's are held too: pg_cron records a job as succeeded when it reads a statement's completion,
// which the worker sends before it commits.
void hold_reply();
// At the end of the transaction. They go out with the next message, when its locks are released and
// the session can be interrupted again.
void release_reply();

// Discards what is held, and ends the session with FATAL 08007 as its last message. For a
// transaction that has committed, where ereport(FATAL) would be a PANIC.
void end_session_in_doubt(const char* message, const char* hint);

}  // namespace fence

#endif

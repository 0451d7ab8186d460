// The term of this server: fence_internal.term. Not for a standby.
#ifndef FENCE_PG_EXT_TERM_STORE_H
#define FENCE_PG_EXT_TERM_STORE_H

#include "core/state/term.h"

namespace fence {

enum class TermAccess : unsigned char { read, begin, accept };

// The term in force. Except with `read` it is stored at once and outside the transaction, so nobody
// waits for the first caller's commit, and the WAL has it before anything that depends on it.
Term access_term(int64_t generation, TermAccess access);

// The term in force, stored if it is new.
const Term& begin_term();

// Replaces the stored term by that of a new installation, inside the transaction.
Term restart_term(int64_t generation);

// The path of the file that the promotion to the site's timeline wrote.
const char* history_file(const Site& site);

}  // namespace fence

#endif

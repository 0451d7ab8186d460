// What is left of refusals when their transactions are rolled back (spec 2.5): the newest
// of them, and how often each error came. Lost when the server restarts. Noting takes no
// lock, waits for nobody and raises nothing.
#ifndef FENCE_PG_EXT_EVIDENCE_H
#define FENCE_PG_EXT_EVIDENCE_H

#include "core/base/refusal.h"
#include "pg_ext/base/server.h"

extern "C" {
#include "port/atomics.h"
#include "utils/timestamp.h"
}

namespace fence {

// The memory that the sessions of one database share without a preloaded library: a file
// under pg_stat_tmp, which base backups leave out, mapped by whoever has something to note.
// It lives as long as the server runs, also past the crash of a session.

// A run of slots that is filled in a circle. ZF005 has its own, because one careless program would
// displace every refusal of a superseded owner.
struct EvidenceRing {
  int number;
  uint64_t first_slot;
  uint64_t slots;
};
constexpr EvidenceRing ownership_ring = {0, 0, 512};
constexpr EvidenceRing unasserted_ring = {1, ownership_ring.slots, 128};

constexpr int evidence_codes = 22;  // Code, from 0

// One refusal, in a form that needs nothing of the session it comes from.
struct Evidence {
  TimestampTz at;
  int64_t asserted_epoch;
  int64_t stored_epoch;
  uint64_t ticket;  // how many were noted before in its ring
  uint64_t order;   // and in both
  int32_t pid;
  Oid role;
  uint8_t code;
  bool asserted_epoch_known;
  bool stored_epoch_known;
  uint8_t namespace_size;
  uint16_t key_size;
  char asserted_writer[9];  // fingerprints, or empty
  char stored_writer[9];
  char application_name[NAMEDATALEN];
  char ns[255];
  char key[longest_key];
};

struct EvidenceSlot {
  // 2 * ticket + 1 while it is written, one more from then on. Of two writers the one with
  // the greater ticket has the slot; what both have written to, checksum tells.
  pg_atomic_uint64 state;
  unsigned char checksum[16];
  Evidence evidence;
};

// What the file consists of. Another layout: another magic.
struct EvidenceFile {
  char magic[16];
  uint64_t size;
  pg_atomic_uint64 next[2];  // ticket of each ring
  pg_atomic_uint64 counts[evidence_codes];
  EvidenceSlot slots[ownership_ring.slots + unasserted_ring.slots];
};

// Both answer nullptr where there is none, and raise nothing. The file of this database,
// made if need be; what goes wrong with that is a line in the server's log, once a session.
EvidenceFile* make_evidence_file();
// Only if it is there. *unusable: it is, or should be, and cannot be used.
EvidenceFile* find_evidence_file(bool* unusable);

// A refused claim, write or assertion.
void note_refusal(const Refusal& refusal);

// An error of class ZF that goes out to the client, of whatever code.
void count_error(Code code);

// The evidence with that ticket, if it is still there and whole.
bool read_evidence(EvidenceFile* file, const EvidenceRing& ring, uint64_t ticket,
                   Evidence* evidence);

}  // namespace fence

#endif

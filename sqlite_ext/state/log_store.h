// The ownership record and the entries of one key, as the file holds them. This reads and writes,
// and core/ decides in between.
#ifndef FENCE_SQLITE_EXT_LOG_STORE_H
#define FENCE_SQLITE_EXT_LOG_STORE_H

#include "core/oplog/append.h"
#include "core/state/ownership.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/state/namespace_store.h"

namespace fence {

// An entry of a call. Its action is filled in while the batch is judged.
struct NewEntry {
  int64_t idx = 0;
  std::string_view payload;
  EntryAction action = EntryAction::refuse;
};

// Everything that one call needs to know of a key, read in one statement.
struct LogState {
  SealKey seal_key;
  int64_t generation = 0;
  NamespaceRule rule;
  BoundSpace space;
  bool stored = false;          // Otherwise `record` means nothing.
  bool may_add_history = true;  // It is false if the key has no lease and no kept release.
  StoredRecord record;
  LogEnd end;
  Seal last_seal{};  // It is that of the newest entry, or of the last trimmed one, or zeros.

  bool lives() const { return stored && !record.deleted_at.known; }
  LastIdx last_idx() const { return end.last_ever() >= 0 ? LastIdx(end.last_ever()) : LastIdx(); }
  Record ownership() const {
    Record found =
        stored ? record_of_row(record.epoch, record.writer, record.deleted_at.known) : Record();
    found.in_space = space.bound();
    return found;
  }
};

// Reads a key from the current snapshot, and checks what was read. It fails with:
//   ZF012  without Fence's tables, or if the namespace's mode does not take the call;
//   ZF019  for impossible values;
//   ZF020  for a broken seal, or if the noted newest entry is gone;
//   ZF007  for a file that is older than the connection knows.
LogState read_log(Call& call, const OwnerCall& caller, ModeRule rule);

// The same for a claim. It also sets may_add_history, for less than a second statement would cost.
LogState read_claimed_log(Call& call, const OwnerCall& caller);

// Reads what stands at idx, and compares its bytes with the payload.
Place read_place(Call& call, const LogName& name, int64_t idx, std::string_view payload);

// Reads the rowid of an entry that read_place has found.
int64_t read_rowid(Call& call, const LogName& name, int64_t idx);

// Stores an entry at a free place, and moves `log` along. A late entry changes log.record, which
// must then be stored as well.
void insert_entry(Call& call, const OwnerCall& caller, const NewEntry& entry, LogState& log);

// The same for entry_group entries that ascend from above the newest, by one statement. A third of
// what SQLite takes for a row with a trigger is for the statement around it. Fewer gain nothing:
// the rows go through a temporary table, whose memory malloc may fetch from the system each time.
constexpr int entry_group = 64;
void insert_entries(Call& call, const OwnerCall& caller, std::span<const NewEntry> entries,
                    LogState& log);

// Stores log.record with its seal.
void store_record(Call& call, const LogName& name, LogState& log);

// Makes `log` that of a key without content and owner, whose floor stays.
void begin_life(LogState& log);

// Changes the owner in log.record. The entries so far are noted as those of earlier owners.
void set_owner(const Claimant& owner, LogState& log);

// The same for a claim, and stores the record. A deleted key begins again with an empty log.
void take_over(Call& call, const OwnerCall& caller, LogState& log);

// Notes the newest entry in log.record, for whoever later asks whether it is still there.
void note_tail(LogState& log);

namespace reasons {
extern const Reason corrupt_record;
extern const Reason corrupt_entry;
extern const Reason tail_gone;
}  // namespace reasons

}  // namespace fence

#endif

// The ownership record and the entries of one key, as the file holds them. The
// storage of the SQLite shim: it reads and writes, core/ decides in between.
#ifndef FENCE_SQLITE_EXT_LOG_STORE_H
#define FENCE_SQLITE_EXT_LOG_STORE_H

#include "core/oplog/append.h"
#include "core/state/ownership.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/state/namespace_store.h"

namespace fence {

struct Connection;

// An entry of a call. action is filled in while the batch is judged.
struct NewEntry {
  int64_t idx = 0;
  std::string_view payload;
  EntryAction action = EntryAction::refuse;
};

// Everything that one call needs to know of a key, read in one statement.
struct LogState {
  SealKey seal_key;
  int64_t generation = 0;  // likewise
  NamespaceRule rule;
  BoundSpace space;             // of the namespace
  bool stored = false;          // there is a row of the key; else record means nothing
  bool may_add_history = true;  // false: it is known to have no lease and no kept release
  StoredRecord record;
  LogEnd end;
  Seal last_seal{};  // of the newest entry, or of the last trimmed one, or zeros

  bool lives() const noexcept { return stored && !record.deleted_at.known; }
  LastIdx last_idx() const noexcept {
    return end.last_ever() >= 0 ? LastIdx(end.last_ever()) : LastIdx();
  }
  Record ownership() const noexcept {
    Record found =
        stored ? record_of_row(record.epoch, record.writer, record.deleted_at.known) : Record();
    found.in_space = space.bound();
    return found;
  }
};

// Reads a key from the current snapshot and checks what was read: ZF012 without
// Fence's tables and where the namespace's mode does not take the call, ZF019 for
// values that cannot be, ZF020 for a seal that is broken or a noted newest entry
// that is gone, ZF007 for a file that is older than the connection knows.
bool read_log(Connection* connection, const OwnerCall& call, ModeRule rule, LogState* log,
              Failure* failure) noexcept;

// The same for a claim. Once the file is known to keep history it also sets may_add_history, for
// less than a second statement would cost.
bool read_claimed_log(Connection* connection, const OwnerCall& call, LogState* log,
                      Failure* failure) noexcept;

// The same for an append, which reads nothing where its transaction knows the log (known_logs.h).
bool recall_log(Connection* connection, const OwnerCall& call, LogState* log,
                Failure* failure) noexcept;

// Reads what stands at idx and compares its bytes with payload.
bool read_place(Connection* connection, const LogName& name, int64_t idx, std::string_view payload,
                Place* place, Failure* failure) noexcept;

// Reads the rowid of an entry that read_place has found.
bool read_rowid(Connection* connection, const LogName& name, int64_t idx, int64_t* rowid,
                Failure* failure) noexcept;

// Stores an entry at a free place and moves log along; late entries change
// log->record, which must then be stored as well.
bool insert_entry(Connection* connection, const LogName& name, const Claimant& owner, int64_t idx,
                  std::string_view payload, LogState* log, Failure* failure) noexcept;

// The same for entry_group entries that ascend from above the newest, by one statement: a third of
// what SQLite takes for a row with a trigger is for the statement around it. Fewer gain nothing:
// the rows go through a temporary table, whose memory malloc may fetch from the system each time.
constexpr int entry_group = 64;
bool insert_entries(Connection* connection, const OwnerCall& call, const NewEntry* entries,
                    LogState* log, Failure* failure) noexcept;

// Stores log->record, sealed.
bool store_record(Connection* connection, const LogName& name, LogState* log,
                  Failure* failure) noexcept;

// Makes log that of a key without content and owner, whose floor stays.
void begin_life(LogState* log) noexcept;

// Changes the owner in log->record. The entries so far are noted as those of earlier owners.
void set_owner(const Claimant& owner, LogState* log) noexcept;

// The same for a claim, and stores the record. A deleted key begins again with an empty log.
bool take_over(Connection* connection, const OwnerCall& call, LogState* log,
               Failure* failure) noexcept;

// Notes the newest entry in log->record, for whoever later asks whether it is still there.
void note_tail(LogState* log) noexcept;

namespace reasons {
extern const Reason corrupt_record;
extern const Reason corrupt_entry;
extern const Reason record_seal_broken;
extern const Reason tail_gone;
}  // namespace reasons

}  // namespace fence

#endif

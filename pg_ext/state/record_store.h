// The ownership records: fence_internal.record.
#ifndef FENCE_PG_EXT_RECORD_STORE_H
#define FENCE_PG_EXT_RECORD_STORE_H

#include "core/hash/siphash.h"
#include "core/state/ownership.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"
#include "pg_ext/lock/claim_wait.h"
#include "pg_ext/table/table_shape.h"

namespace fence {

// One record as it is stored. All idx are -1 where there is none.
struct StoredRecord {
  bool exists = false;
  bool lives = false;  // not deleted
  TimestampTz deleted_at = 0;
  int64_t epoch = unfenced_epoch;
  WriterHash writer{};
  int64_t tail_at_claim = -1;  // greatest idx ever stored by others than the owner
  int64_t trimmed = -1;        // up to here the log is trimmed, but for trims of this transaction
  int64_t lineage = 0;         // generation when the epoch began; 0: it begins when this is stored
  uint32_t timeline = 0;       // of the server then
  int64_t born = -1;           // first epoch of this life of the key
  int64_t reset_last = -1;     // greatest idx ever stored when the epoch was reset
  Maybe<Seal> published;       // of a deleted key: to where (core/oplog/publish.h)
  ItemPointerData row{};
  bool changing = false;  // another transaction may have replaced the row: see find_row_claim()

  // Whether its claim still counts is judged anew by each call.
  Record ownership() const;
  // Does what is stored under that epoch belong to this life of the key? What was stored
  // without an epoch always does: it goes with the life.
  bool counts(int64_t stored_epoch) const {
    return stored_epoch == unfenced_epoch || stored_epoch >= born;
  }
  // May what is stored under that epoch stay behind when this life ends? The next life has
  // higher epochs only, so it does not count there; but it would without an epoch, and where
  // fence_reset has lowered the epoch since.
  bool may_stay(int64_t stored_epoch) const {
    return stored_epoch >= 0 && stored_epoch <= epoch && stored_epoch < INT64_MAX;
  }
};

// What became of rows that were to go. Those that another transaction is at stay.
struct Removal {
  bool all = true;   // none stayed
  bool safe = true;  // those that stayed count in no later life of the key

  void note(bool gone, bool may_stay) {
    all = all && gone;
    safe = safe && (gone || may_stay);
  }
  void add(const Removal& other) {
    all = all && other.all;
    safe = safe && other.safe;
  }
};

// The key begins a new life under that epoch, with nothing of the earlier one.
void begin_life(int64_t epoch, StoredRecord* record);

enum class Reading : unsigned char {
  glance,    // never waits
  unlocked,  // where there is no record, a claim that is under way is waited for
  locked,    // this transaction holds Share or Exclusive on the key
};

// Makes the commit wait as synchronous_commit says, even if nothing was written. A call that finds
// its work done confirms an earlier commit, which may not have reached the disk or a standby yet.
void commit_like_a_write();

// Flushes the log of the server up to the end of this transaction at its commit, also
// where it wrote nothing: what it answers with may rest on commits that are not flushed.
void flush_with_this_transaction();

// What is committed now, whatever snapshot the caller has. Serializable transactions
// do not come to depend on it.
StoredRecord read_record(const RecordName& name, Reading reading);

// For a caller that holds the key's lock: if another transaction holds the key by its row, the
// name with that transaction's row_claim_hash(). Read the record afterwards.
Maybe<RecordName> find_row_claim(const RecordName& name);
// The same for the key's row in any table. shown_as: the ID in the holder's locks, given that in
// its row.
Maybe<RecordName> find_row_holder(const OwnTable& own, const RecordName& name,
                                  TransactionId (*shown_as)(TransactionId writer));
// Until there is none; Reading::locked does this too. Gives up as enter_claim_queue().
bool wait_for_row_claim(const RecordName& name, Waiting waiting, int64_t deadline,
                        const Recheck& recheck = {});

// As the caller's snapshot has it; nor do they come to depend on that.
StoredRecord read_record_in_snapshot(const RecordName& name);
// Whether that snapshot has this very version of the record. It needs no search of the index.
bool is_in_snapshot(const RecordName& name, const StoredRecord& record);

// Whether a transaction that the snapshot of this REPEATABLE READ or SERIALIZABLE transaction
// cannot see has deleted a record of the key. That snapshot keeps VACUUM from removing the row
// version.
bool was_removed_since_snapshot(const RecordName& name);

// For a key without a record: inserts one and deletes it, so that was_removed_since_snapshot()
// finds this transaction. The caller holds Exclusive on the key.
void leave_removed_record(const RecordName& name);

// A glance at many keys: the table is opened once.
class RecordReader {
 public:
  // row: where it stood when it was read last, or not valid.
  StoredRecord read(const RecordName& name, const ItemPointerData& row = {});
  // Lets go of the table and its page; they are opened again where they are needed.
  void end();

 private:
  Relation table_ = nullptr;
  TupleTableSlot* row_ = nullptr;
};

// A row of the table, as a scan of any kind found it. The name's bytes stand in the row.
StoredRecord record_of(TupleTableSlot* row);
RecordName name_of(TupleTableSlot* row);

// The refusal of who is not the owner, with everything its detail can say.
Refusal refusal_by(const StoredRecord& record, const RecordName& name, const Claimant& claimant,
                   const Reason& reason);

// Stores the record: a new row, or a new version of record.row. The caller holds
// Exclusive on the key.
void write_record(const RecordName& name, const StoredRecord& record);

}  // namespace fence

#endif

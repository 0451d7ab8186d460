// The entries of the logs: fence_internal.entry.
#ifndef FENCE_PG_EXT_ENTRY_STORE_H
#define FENCE_PG_EXT_ENTRY_STORE_H

#include "core/oplog/append.h"
#include "pg_ext/base/rows.h"
#include "pg_ext/base/server.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/open_indexes.h"

namespace fence {

struct NewEntry {
  int64_t idx = 0;
  const bytea* payload = nullptr;  // whole and in memory; its header may be a short one
};

// All of these see what is committed now, and what this transaction did itself;
// serializable transactions do not come to depend on them.

// The entry at idx, of whatever epoch of this life.
Place find_place(const RecordName& name, const NewEntry& wanted, const StoredRecord& record);
// The one of exactly that epoch.
Place find_own_place(const RecordName& name, const NewEntry& wanted, int64_t epoch);
// Greatest idx above `above` that has an entry, or -1.
int64_t find_last(const RecordName& name, const StoredRecord& record, int64_t above);

// Calls take(scan) for each row of the key with idx from..to, ascending, until it answers
// false. What the rows are worth is for the record to say. What take allocates goes with the
// row.
template <typename Take>
void scan_entries(const RecordName& name, int64_t from, int64_t to, Snapshot snapshot, Take take) {
  IndexScan scan(entry_table(name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.at_least(from);
  scan.at_most(to);
  scan.begin(snapshot);
  RowMemory memory;
  while (scan.next()) {
    if (!memory.run([&] { return take(scan); })) {
      break;
    }
  }
  memory.end();
  scan.end();
}

// Removes the entries of idx above..through, but for rows that another transaction is at:
// the caller sees to it that they do not count.
struct RemovedEntries {
  int64_t counted = 0;
  Removal removal;
};
RemovedEntries remove_entries(const RecordName& name, const StoredRecord& record, int64_t above,
                              int64_t through);

// The lowest idx from..to at which this transaction has stored an entry under that epoch, and
// has not undone it since; -1: none.
int64_t find_own_stored(const RecordName& name, int64_t epoch, int64_t from, int64_t to);

// Of a row that a scan found.
int64_t idx_of_entry(TupleTableSlot* row);
int64_t epoch_of_entry(TupleTableSlot* row);
const bytea* payload_of_entry(TupleTableSlot* row);
bool has_payload(TupleTableSlot* row, const NewEntry& entry);
// (idx, epoch or NULL where it is an unfenced one, payload)
void add_entry(TupleTableSlot* row, Rows* result);

// Stores entries of one key and epoch: as the executor would, without a plan.

// What its calls allocate may go after each of them.
class EntryWriter {
 public:
  // What came of an entry: another one of the same idx and epoch may be there.
  enum class Outcome : unsigned char { stored, same_bytes, other_bytes, open };
  struct Result {
    Outcome outcome;
    bool waited;  // for another transaction: ownership may have changed meanwhile
  };

  // Takes RowExclusive on the table.
  EntryWriter(const RecordName& name, int64_t epoch);

  // How many of these entries, from the first on, stage() takes at a time: 1 at least.
  static int run_length(const NewEntry* entries, int count);
  // Puts their rows into the table with one record of the server's log a page. No index leads to
  // them yet: write() must follow for each, in this order, or an error.
  void stage(const NewEntry* entries, int count);

  // Waits for a transaction that has stored the same idx under the same epoch and is
  // still open; for no other.
  Result write(const NewEntry& entry);
  // The same without waiting: where there is such a transaction, that is the outcome.
  Outcome write_at_once(const NewEntry& entry);
  // What was stored is seen by the next command.
  void end();

 private:
  // What stands in the place of an entry. Outcome::stored: nothing.
  struct Other {
    Outcome outcome = Outcome::stored;
    TransactionId transaction = InvalidTransactionId;  // that is open
    ItemPointerData row{};
  };
  struct Row {
    Datum values[entry_columns];
    bool nulls[entry_columns];
  };
  static constexpr int most_staged = 256;

  Row row_of(const NewEntry& entry) const;
  bool insert(const NewEntry& entry);
  void take_back();
  Other find_other(const NewEntry& entry, int64_t last_idx);
  Other reserve(const NewEntry& first, int64_t last_idx);
  void end_reservation();
  Other insert_or_take_back(const NewEntry& entry);
  Other attempt(const NewEntry& entry);

  const RecordName& name_;
  Datum ns_;
  Datum key_;
  int64_t epoch_;
  bool secured_;           // by row security
  bool observed_;          // by logical decoding or a trigger
  bool reserved_ = false;  // it holds insert_tag()
  Relation table_;
  OpenIndexes indexes_;
  ItemPointerData mine_{};  // the row that was inserted last
  const NewEntry* next_staged_ = nullptr;
  int staged_count_ = 0;
  int staged_done_ = 0;
  ItemPointerData staged_[most_staged];
};

}  // namespace fence

#endif

// Stores entries of one key and epoch: as the executor would, without a plan.
#ifndef FENCE_PG_EXT_ENTRY_WRITER_H
#define FENCE_PG_EXT_ENTRY_WRITER_H

#include "pg_ext/engine/open_indexes.h"
#include "pg_ext/state/entry_store.h"

namespace fence {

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
  Other find_other(const NewEntry& entry);
  Other attempt(const NewEntry& entry);

  const RecordName& name_;
  Datum ns_;
  Datum key_;
  int64_t epoch_;
  bool secured_;  // by row security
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

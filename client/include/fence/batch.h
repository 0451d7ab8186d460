// What a log commits in one step: entries, values, trims, and statements on your tables.
#ifndef FENCE_BATCH_H
#define FENCE_BATCH_H

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "fence/value.h"

namespace fence {
inline namespace client {

// What Batch::snapshot does with the entries that the snapshot covers.
enum class Covered { keep, drop };

// Collects writes for Log::commit, which stores all of them or none. The entries are stored first,
// and then the other writes in the order of their calls. No call here sends anything, and each
// returns the batch.
//
//   log.commit(fence::Batch("paid").put("status", "idle").execute(insert_payment, {id, cents}));
class Batch {
 public:
  Batch() = default;
  // Begins with this entry.
  explicit Batch(Bytes payload) { append(std::move(payload)); }

  // Adds an entry of at most 256 MiB, which gets the log's next idx.
  Batch& append(Bytes payload) {
    payloads_.push_back(std::move(payload).take());
    return *this;
  }
  // Stores a small value of the key, which replaces an earlier one of that name.
  Batch& put(std::string name, Bytes value) {
    return add({Kind::put, {std::move(name), Value::bytes(std::move(value).take())}});
  }
  // Removes the value of that name, if there is one.
  Batch& remove(std::string name) { return add({Kind::remove, {std::move(name)}}); }
  // Trims the log: removes its entries up to and including that idx.
  Batch& drop_prefix(int64_t through_idx) { return add({Kind::trim, {through_idx}}); }
  // Stores your state for Log::restore, instead of the previous snapshot. The state must include
  // all of the log's entries, also the buffered ones and those that this batch has so far.
  Batch& snapshot(Bytes state, Covered covered = Covered::keep) {
    return add({Kind::snapshot, {}, std::move(state).take(), payloads_.size(), covered});
  }
  // Runs one statement, with $1, $2, … for the values. It may write the key's rows in protected
  // tables. Its result is discarded, and its error fails the whole batch. It must not end the
  // transaction, and may be run more than once, although only one run is committed.
  Batch& execute(std::string sql, Values values = {}) {
    return add({Kind::statement, std::move(values), std::move(sql)});
  }

 private:
  friend class LogState;
  enum class Kind { put, remove, trim, snapshot, statement };
  struct Change {
    Kind kind;
    Values values;
    std::string text = {};  // a statement's SQL, or a snapshot's state
    size_t entries_before = 0;
    Covered covered = Covered::keep;
  };

  Batch& add(Change change) {
    changes_.push_back(std::move(change));
    return *this;
  }

  std::vector<std::string> payloads_;
  std::vector<Change> changes_;
};

}  // namespace client
}  // namespace fence

#endif

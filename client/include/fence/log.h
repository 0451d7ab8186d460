// The oplog of one key, as its owner writes it.
#ifndef FENCE_LOG_H
#define FENCE_LOG_H

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fence/batch.h"
#include "fence/database.h"

namespace fence {
inline namespace client {

class LogState;

struct Entry {
  int64_t idx = 0;
  std::optional<int64_t> epoch;  // none: it was written unfenced
  std::string payload;
};

using Visit = std::function<void(const Entry&)>;

// The proof that a log is committed up to an entry. Only a commit makes one, so a function that
// takes a Receipt cannot be called ahead of the commit.
class Receipt {
 public:
  int64_t idx() const noexcept { return idx_; }  // -1: the log is empty

 private:
  friend struct Access;
  Receipt(uint64_t handle, int64_t idx) noexcept : handle_(handle), idx_(idx) {}

  uint64_t handle_;
  int64_t idx_;
};

// Why a handle takes no more work.
struct Latch {
  Error why;  // what every call throws; its message names the way out
  std::chrono::system_clock::time_point since;
};

// A handle: (namespace, key, epoch, writer), fixed at open. Copies are the same handle. Entries are
// numbered from 1, without gaps.
//
// The first refusal latches it for good: from then on each call throws that same error and sends
// nothing. The way out is a new handle at a higher epoch.
class Log {
 public:
  // Claims the key and learns its last idx, durably and in one statement. ns: 1 to 255 bytes of
  // UTF-8; key: 1 to 1,024. epoch: 0 to 2^63-1. Where the claim is refused the handle is returned
  // latched; other errors are thrown. A handle of this Database that is open at this epoch is
  // shared, unless it is latched. Under Fencing::unfenced nothing is claimed, and the epoch is
  // never stated.
  static Log open(const Database& database, const std::string& ns, const std::string& key,
                  int64_t epoch);

  const std::string& ns() const;
  const std::string& key() const;
  int64_t epoch() const;
  // Of the newest committed entry. None: there never was one, or the claim was refused.
  std::optional<int64_t> last_idx() const;
  std::optional<Latch> latch() const;
  // Throws the latch's error, if there is one. Sends nothing.
  void require_open() const;

  // Buffers an entry and returns its idx; it is not stored yet. Commits first where 1000 entries or
  // 4 MiB are buffered, or a commit is in doubt. If it throws, no idx was handed out.
  int64_t add(Bytes payload) const;

  // Stores what is buffered, all or nothing, in one round trip. Where the answer is lost it finds
  // out what became of the batch and sends it again if need be, as often as Options::backoff says.
  // UnknownOutcome: it could not find out. The handle then takes no new work until a later call
  // has; call commit() again, and do not add the entries again. After any error they stay buffered.
  Receipt commit() const;

  // Stores what is buffered and the batch, all or nothing, and returns the receipt of the last
  // entry. That takes one round trip if there is an entry. Otherwise it is a transact(), which may
  // be repeated after any error.
  //
  // A lost answer is resolved as by commit(). After UnknownOutcome, a batch with an entry stays
  // with the handle, so call commit() and do not pass it again. After any other error it is
  // withdrawn. While an earlier commit is in doubt and cannot be resolved, this throws Busy.
  Receipt commit(Batch batch) const;

  // Commits a batch of this one entry.
  Receipt append(Bytes payload) const;

  // Commits several logs of one Database in one pipeline: one Sync, one flush. Returns a receipt
  // for each, in order, and none for one that is latched: its refusal keeps no other from being
  // committed. Other errors as of commit().
  static std::vector<std::optional<Receipt>> commit_all(const std::vector<Log>& logs);

  // Appends the entry, then calls effect(receipt) and returns what that returns. A latched log
  // never calls it. A process can still die or pause between the two: a successor that finds the
  // entry must be able to repeat the effect.
  template <typename Effect>
  decltype(auto) gate(Bytes entry, Effect&& effect) const {
    const Receipt receipt = append_for_effect(std::move(entry));
    return std::forward<Effect>(effect)(receipt);
  }

  // All entries from an idx on, or the first max of them, ascending: the committed ones, then the
  // buffered ones. Reading committed ones also asks who owns the key, and may latch. What is
  // buffered stays readable after the latch. A from_idx of 0 reads whatever remains.
  // DatabaseError, which does not latch, if the log is trimmed through a from_idx above 0, or if
  // the committed ones end before last_idx() although that entry was not trimmed.
  std::vector<Entry> read(int64_t from_idx = 0, size_t max = SIZE_MAX) const;
  // Calls visit for each entry from an idx on, as read() gives them. It fetches about 4 MiB at a
  // time, whatever the entries' sizes. No statement is open during visit, which may throw to stop.
  // DatabaseError also if a trim overtakes it.
  void replay(const Visit& visit, int64_t from_idx = 0) const;

  // Rebuilds your state: commits what is buffered, calls load with the state of the last
  // Batch::snapshot if there is one, and then calls visit for each later entry. Throws
  // DatabaseError if an entry between the snapshot and the log's end is missing.
  void restore(const std::function<void(const std::string&)>& load, const Visit& visit) const;

  // Database::transact with the key asserted: for rows of protected tables. Buffered entries are no
  // part of it, unless the work adds a batch. Before the handle's first transaction or change,
  // transactions of frozen earlier owners are ended, since they may hold rows (fence_evict: up to
  // fence.evict_after). Those of one handle come one at a time.
  void transact(const Work& work) const;
  auto transact(WorkWithResult auto&& work) const { return detail::transact(*this, work); }

  // Inside this log's transact(): stores what is buffered and the batch if the transaction commits.
  // They are sent with the COMMIT, so the work does not see them. If its answer is lost and no
  // entry shows that it has committed, the log latches. ProgrammingError for another Transaction.
  void add(Transaction& transaction, Batch batch) const;

  // Each of these three commits a Batch with that one change, and so also what is buffered. remove
  // returns whether the value existed, and drop_prefix how many entries it has removed. If the
  // answer was lost, they return what a repeat would: false and 0.
  void put(const std::string& name, Bytes value) const;
  bool remove(const std::string& name) const;
  int64_t drop_prefix(int64_t through_idx) const;
  // Returns the committed value of that name, or none. It also asks who owns the key.
  std::optional<std::string> get(const std::string& name) const;

  // Deletes the key with its entries and values, discards what is buffered, and latches the log.
  // The key can be claimed again only at a higher epoch. It may be repeated after any error.
  void delete_key() const;

  // Asks the database whether this is still the owner; latches and throws Refused if not.
  void check() const;

  // Latches it by hand. Neither this nor the destructor commits what is buffered.
  void close() const;

 private:
  friend struct Access;
  explicit Log(std::shared_ptr<LogState> state) : state_(std::move(state)) {}
  Receipt append_for_effect(Bytes entry) const;

  std::shared_ptr<LogState> state_;
};

// Committed entries as Log::read gives them, for anybody: claims nothing, takes no lock. If they
// do not begin at a from_idx above 0, a second round trip asks whether the log is trimmed that far.
std::vector<Entry> read_log(const Database& database, const std::string& ns, const std::string& key,
                            int64_t from_idx = 0, size_t max = SIZE_MAX);
// Log::replay for anybody, through to_idx. Each page is read from a snapshot of its own.
void replay_log(const Database& database, const std::string& ns, const std::string& key,
                const Visit& visit, int64_t from_idx = 0, int64_t to_idx = INT64_MAX);

}  // namespace client
}  // namespace fence

#endif

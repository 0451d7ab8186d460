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
  int64_t add(std::string payload) const;

  // Stores what is buffered, all or nothing, in one round trip. Where the answer is lost it finds
  // out what became of the batch and sends it again if need be, as often as Options::backoff says.
  // UnknownOutcome: it could not find out. The handle then takes no new work until a later call
  // has; call commit() again, and do not add the entries again. After any error they stay buffered.
  Receipt commit() const;

  // add() and commit(). After UnknownOutcome the entry stays buffered, for commit(); after any
  // other error it is withdrawn, so append() may be repeated. While an earlier commit is in doubt
  // and cannot be resolved it is Busy.
  Receipt append(std::string payload) const;

  // Commits several logs of one Database in one pipeline: one Sync, one flush. Returns a receipt
  // for each, in order, and none for one that is latched: its refusal keeps no other from being
  // committed. Other errors as of commit().
  static std::vector<std::optional<Receipt>> commit_all(const std::vector<Log>& logs);

  // Appends the entry, then calls effect(receipt) and returns what that returns. A latched log
  // never calls it. A process can still die or pause between the two: a successor that finds the
  // entry must be able to repeat the effect.
  template <typename Effect>
  decltype(auto) gate(std::string entry, Effect&& effect) const {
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

  // Database::transact with the key asserted: for rows of protected tables. Buffered entries are no
  // part of it. Before the first one, transactions of frozen earlier owners are ended, since they
  // may hold rows (fence_evict: up to fence.evict_after). Those of one handle come one at a time.
  void transact(const Work& work) const;

  // Small named values of the key, and the trim of entries up to an idx (returns how many went).
  // Each change is a transact(), and may be repeated after any error.
  void put(const std::string& name, std::string value) const;
  std::optional<std::string> get(const std::string& name) const;
  bool remove(const std::string& name) const;
  int64_t drop_prefix(int64_t through_idx) const;

  // Asks the database whether this is still the owner; latches and throws Refused if not.
  void check() const;

  // Latches it by hand. Neither this nor the destructor commits what is buffered.
  void close() const;

 private:
  friend struct Access;
  explicit Log(std::shared_ptr<LogState> state) : state_(std::move(state)) {}
  Receipt append_for_effect(std::string entry) const;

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

#include "sqlite_ext/oplog/append.h"

#include "core/base/failpoint.h"
#include "core/base/layer.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/txn/owner_write.h"

namespace fence {

namespace {

// The record's note of the newest entry may fall so far behind. Rewriting it at each append would
// cost a fifth of one. Behind it, a removal of the newest entries would go unnoticed.
constexpr int64_t tail_distance = 64;
// A batch of this size carries the note along at little cost.
constexpr int64_t large_batch = 8;
// SQLite copies the rows of a group once more, which pays only for small ones.
constexpr size_t most_group_bytes = 32768;

// Are all entries of a stale caller there, as it wrote them?
bool are_all_stored(Call& call, const Append& append) {
  for (const NewEntry& entry : append.entries) {
    const Place place = read_place(call, append.caller.name, entry.idx, entry.payload);
    if (!place.taken || !place.same_bytes || place.epoch != append.caller.claimant.epoch) {
      return false;
    }
  }
  return true;
}

// Refuses a caller who may not write to the log. A stale one also learns whether its entries are
// there.
void check_appender(Call& call, const Append& append, const LogState& log) {
  if (const Reason* reason = judge_owner(log.ownership(), append.caller.claimant)) {
    Refusal refusal = ownership_refusal(reason, log.ownership(), append.caller.claimant);
    if (refusal.code() == Code::stale_epoch) {
      refusal.already_stored = are_all_stored(call, append);
    }
    call.refuse(refusal);
  }
}

// Decides about every entry before the first one is written. Returns how many are new.
int64_t judge_entries(Call& call, const Append& append, const LogState& log) {
  const Claimant& claimant = append.caller.claimant;
  const auto check = [&](const Reason* reason, int64_t number, Maybe<bool> already_stored = {}) {
    if (reason != nullptr) {
      Refusal refusal = ownership_refusal(reason, log.ownership(), claimant);
      refusal.number = number;
      refusal.already_stored = already_stored;
      call.refuse(refusal);
    }
  };
  const int64_t count = std::ssize(append.entries);
  int64_t fresh = 0;
  for (int64_t i = 0; i < count && may_go_on(call, i); ++i) {
    NewEntry& entry = append.entries[i];
    const Place place = place_matters(entry.idx, log.end)
                            ? read_place(call, append.caller.name, entry.idx, entry.payload)
                            : Place();
    const EntryVerdict verdict =
        judge_entry(entry.idx, log.end, place, claimant.epoch, log.rule.identical_repeat);
    check(verdict.refusal, entry.idx);
    entry.action = verdict.action;
    fresh += verdict.action == EntryAction::store ? 1 : 0;
  }
  if (append.expected_last.known) {
    check(judge_expected_last(append.expected_last.value, log.end, fresh == 0),
          log.end.last_ever());
  }
  if (append.only_new) {
    check(judge_all_new(count, fresh), count - fresh, fresh == 0);
  }
  return fresh;
}

// Can the next entry_group entries go in by one statement? Above the newest entry every place is
// free, so all entries from there on are to be stored.
bool begins_group(std::span<const NewEntry> rest, const LogState& log) {
  if (rest.size() < entry_group || rest[0].idx <= log.end.last) {
    return false;
  }
  size_t bytes = 0;
  for (const NewEntry& entry : rest.first(entry_group)) {
    bytes += entry.payload.size();
  }
  return bytes <= most_group_bytes;
}

bool is_of_this_transaction(const Transaction& transaction, int64_t rowid) {
  const int64_t* first = transaction.first_entry.find({}, {});
  return first != nullptr && *first <= rowid;
}

// Keeps Transaction::first_entry up to date, after a statement that has stored so many entries.
void note_stored(Call& call, int count) {
  Transaction& transaction = call.transaction();
  if (transaction.enlisted()) {
    const int64_t rowid = sqlite3_last_insert_rowid(call.db()) - (count - 1);
    if (!is_of_this_transaction(transaction, rowid)) {
      remember(call, transaction.first_entry, {}, rowid);
    }
  }
}

// The call's entry was there already. If an earlier transaction stored it, COMMIT checks that this
// one has written nothing else.
void note_resend(Call& call, const Append& append) {
  const Transaction& transaction = call.transaction();
  if (!transaction.enlisted() || transaction.repeated.size() > 0 || !layer(Layer::resend_alone)) {
    return;
  }
  const LogName& name = append.caller.name;
  const int64_t idx = append.entries[0].idx;
  if (!is_of_this_transaction(transaction, read_rowid(call, name, idx))) {
    note_repeat(call, repeat_refusal(reasons::resent_beside_writes, name.ns, name.key,
                                     append.caller.claimant, idx));
  }
}

void write_entries(Call& call, const Append& append, int64_t fresh, LogState& log) {
  call.note_write();
  bring_to_life(call, append.caller, log);
  const Seal late_before = log.record.late_sum;
  for (std::span<const NewEntry> rest = append.entries; !rest.empty() && call.ok();) {
    if (rest[0].action != EntryAction::store) {
      rest = rest.subspan(1);
      continue;
    }
    const int count = begins_group(rest, log) ? entry_group : 1;
    if (count > 1) {
      insert_entries(call, append.caller, rest, log);
    } else {
      insert_entry(call, append.caller, rest[0], log);
    }
    note_stored(call, count);
    rest = rest.subspan(count);
    FENCE_FAILPOINT("append.entry_stored");
  }
  const bool has_late_entry = log.record.late_sum != late_before;
  // This tests a distance, not a multiple: a log with gaps might never reach a multiple of 64.
  const bool is_far = log.end.last - tail_distance >= log.record.tail;
  if (has_late_entry || is_far || fresh >= large_batch) {
    note_tail(log);
    store_record(call, append.caller.name, log);
  }
}

}  // namespace

int64_t run_append(Call& call, const Append& append) {
  int64_t fresh = 0;
  const auto check = [&](Call& asked, const LogState& log) { check_appender(asked, append, log); };
  FENCE_FAILPOINT("append.entered");
  run_known_write(call, append.caller, check, [&](LogState& log) {
    FENCE_FAILPOINT("append.locked");
    fresh = judge_entries(call, append, log);
    FENCE_FAILPOINT("append.judged");
    if (fresh > 0) {
      write_entries(call, append, fresh, log);
    } else if (append.hides_resend) {
      note_resend(call, append);
    }
    FENCE_FAILPOINT("append.before_commit");
  });
  FENCE_FAILPOINT("append.after_commit");
  return fresh;
}

}  // namespace fence

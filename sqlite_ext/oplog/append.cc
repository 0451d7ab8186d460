#include "sqlite_ext/oplog/append.h"

#include "core/base/argument.h"
#include "core/base/failpoint.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// How far the record's note of the newest entry may fall behind. Rewriting it at
// each append would cost a fifth of one; behind it, a removal of the newest
// entries would go unnoticed.
constexpr int64_t tail_distance = 64;
// A batch of this size carries the note along at little cost.
constexpr int64_t large_batch = 8;
// SQLite copies the rows of a group once more, which pays for small ones only.
constexpr size_t most_group_bytes = 32768;

// Are all entries of a stale caller there, as it wrote them?
bool all_stored(Connection* connection, const AppendCall& call, bool* stored,
                Failure* failure) noexcept {
  *stored = true;
  for (int64_t i = 0; i < call.count && *stored; ++i) {
    Place place;
    if (!read_place(connection, call.owner.name, call.entries[i].idx, call.entries[i].payload,
                    &place, failure)) {
      return false;
    }
    *stored = place.taken && place.same_bytes && place.epoch == call.owner.claimant.epoch;
  }
  return true;
}

bool refuse_owner(Connection* connection, const AppendCall& call, const Reason* reason,
                  const LogState& log, Failure* failure) noexcept {
  Refusal refusal = ownership_refusal(reason, log.ownership(), call.owner.claimant);
  if (refusal.code() == Code::stale_epoch) {
    bool stored = false;
    if (!all_stored(connection, call, &stored, failure)) {
      return false;
    }
    refusal.already_stored = stored;
  }
  failure->refuse(refusal);
  return false;
}

// As judge_writer; a stale caller also learns whether its entries are there.
bool judge_caller(Connection* connection, const AppendCall& call, LogState* log,
                  Failure* failure) noexcept {
  if (!recall_log(connection, call.owner, log, failure)) {
    return false;
  }
  const Reason* reason = judge_owner(log->ownership(), call.owner.claimant);
  return reason == nullptr || refuse_owner(connection, call, reason, *log, failure);
}

void refuse_entry(const Reason* reason, int64_t number, const LogState& log, const AppendCall& call,
                  Failure* failure, Maybe<bool> already_stored = {}) noexcept {
  Refusal refusal = ownership_refusal(reason, log.ownership(), call.owner.claimant);
  refusal.number = number;
  refusal.already_stored = already_stored;
  failure->refuse(refusal);
}

// Decides about every entry before the first one is written.
bool judge_entries(Connection* connection, const AppendCall& call, const LogState& log,
                   int64_t* fresh, Failure* failure) noexcept {
  *fresh = 0;
  for (int64_t i = 0; i < call.count; ++i) {
    NewEntry& entry = call.entries[i];
    Place place;
    if (!(place_matters(entry.idx, log.end)
              ? read_place(connection, call.owner.name, entry.idx, entry.payload, &place, failure)
              : check_interrupt(connection, i, failure))) {
      return false;
    }
    const EntryVerdict verdict = judge_entry(entry.idx, log.end, place, call.owner.claimant.epoch,
                                             log.rule.identical_repeat);
    if (verdict.action == EntryAction::refuse) {
      refuse_entry(verdict.refusal, entry.idx, log, call, failure);
      return false;
    }
    entry.action = verdict.action;
    *fresh += verdict.action == EntryAction::store ? 1 : 0;
  }
  if (call.expected_last.known) {
    const Reason* reason = judge_expected_last(call.expected_last.value, log.end, *fresh == 0);
    if (reason != nullptr) {
      refuse_entry(reason, log.end.last_ever(), log, call, failure);
      return false;
    }
  }
  const Reason* repeated = call.only_new ? judge_all_new(call.count, *fresh) : nullptr;
  if (repeated != nullptr) {
    refuse_entry(repeated, call.count - *fresh, log, call, failure, *fresh == 0);
  }
  return repeated == nullptr;
}

// Above the newest entry every place is free, so all from there on are to be stored.
bool begins_group(const AppendCall& call, int64_t first, const LogState& log) noexcept {
  if (call.count - first < entry_group || call.entries[first].idx <= log.end.last) {
    return false;
  }
  size_t bytes = 0;
  for (int i = 0; i < entry_group; ++i) {
    bytes += call.entries[first + i].payload.size();
  }
  return bytes <= most_group_bytes;
}

// After a statement that has stored that many entries.
bool note_stored(Connection* connection, int count, Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  if (!transaction.enlisted()) {
    return true;
  }
  const int64_t rowid = sqlite3_last_insert_rowid(connection->db) - (count - 1);
  const int64_t* first = transaction.first_entry.find({}, {});
  if ((first != nullptr && *first <= rowid) ||
      transaction.first_entry.push({}, {}, rowid, transaction.level)) {
    return true;
  }
  failure->out_of_memory();
  return false;
}

// The call's entry was there already. If an earlier transaction stored it, COMMIT checks that this
// one has written nothing else.
bool note_resend(Connection* connection, const AppendCall& call, Failure* failure) noexcept {
  const Transaction& transaction = connection->transaction;
  if (!transaction.enlisted() || transaction.repeated.size() > 0 || !layer(Layer::resend_alone)) {
    return true;
  }
  const LogName& name = call.owner.name;
  const int64_t idx = call.entries[0].idx;
  int64_t rowid = 0;
  if (!read_rowid(connection, name, idx, &rowid, failure)) {
    return false;
  }
  const int64_t* first = transaction.first_entry.find({}, {});
  return (first != nullptr && *first <= rowid) ||
         note_repeat(connection,
                     repeat_refusal(reasons::resent_beside_writes, name.ns, name.key,
                                    call.owner.claimant, idx),
                     failure);
}

bool write_entries(Connection* connection, const AppendCall& call, int64_t fresh, LogState* log,
                   WriteProgress* progress, Failure* failure) noexcept {
  if (fresh > 0 && !bring_to_life(connection, call.owner, log, progress, failure)) {
    return false;
  }
  const Seal late_before = log->record.late_sum;
  for (int64_t i = 0; i < call.count; ++i) {
    const NewEntry& entry = call.entries[i];
    if (entry.action != EntryAction::store) {
      continue;
    }
    // Before the attempt: one that was cancelled may have stored its row all the same.
    progress->partial = true;
    const int count = begins_group(call, i, *log) ? entry_group : 1;
    if (!(count > 1 ? insert_entries(connection, call.owner, &entry, log, failure)
                    : insert_entry(connection, call.owner.name, call.owner.claimant, entry.idx,
                                   entry.payload, log, failure)) ||
        !note_stored(connection, count, failure)) {
      return false;
    }
    i += count - 1;
    FENCE_FAILPOINT("append.entry_stored");
  }
  const bool late = log->record.late_sum != late_before;
  // This tests a distance, not a multiple: a log with gaps might never reach a multiple of 64.
  const bool far = log->end.last - tail_distance >= log->record.tail;
  if (fresh > 0 && (late || far || fresh >= large_batch)) {
    note_tail(log);
    return store_record(connection, call.owner.name, log, failure);
  }
  return true;
}

}  // namespace

bool run_append(Connection* connection, const AppendCall& call, int64_t* stored,
                Failure* failure) noexcept {
  const auto judge = [&](LogState* log, Failure* refused) {
    return judge_caller(connection, call, log, refused);
  };
  const auto write = [&](LogState* log, WriteProgress* progress, Failure* refused) {
    FENCE_FAILPOINT("append.locked");
    if (!judge_entries(connection, call, *log, stored, refused) ||
        (*stored == 0 && call.hides_resend && !note_resend(connection, call, refused))) {
      return false;
    }
    FENCE_FAILPOINT("append.judged");
    const bool done = write_entries(connection, call, *stored, log, progress, refused);
    if (done) {
      connection->transaction.logs.keep(connection, call.owner.name, *log);
    }
    FENCE_FAILPOINT("append.before_commit");
    return done;
  };
  FENCE_FAILPOINT("append.entered");
  const bool done = run_owner_write(connection, call.owner, judge, write, failure);
  FENCE_FAILPOINT("append.after_commit");
  if (!done && layer(Layer::logs_undone)) {
    connection->transaction.logs.clear();
  }
  return done;
}

bool append_one(Connection* connection, sqlite3_value** values, NewEntry* entry,
                Failure* failure) noexcept {
  AppendCall call;
  call.entries = entry;
  call.count = 1;
  call.hides_resend = true;
  if (!read_owner_call(connection, values, &call.owner, failure) ||
      !read_number(values[4], reasons::bad_idx, &entry->idx, failure) ||
      !read_payload(values[5], &entry->payload, failure)) {
    failure->name_key(call.owner.name.ns, call.owner.name.key);
    return false;
  }
  int64_t stored = 0;
  return run_append(connection, call, &stored, failure);
}

bool run_empty_append(Connection* connection, const AppendCall& call, Failure* failure) noexcept {
  const bool passed =
      check_storage(connection, failure) && check_mode(connection, call.owner, judge_mode, failure);
  failure->name_key(call.owner.name.ns, call.owner.name.key);
  return passed;
}

}  // namespace fence

// The work of an append: judge each place, write, compare the end of the log.
#include "pg_ext/oplog/append.h"

#include "core/base/failpoint.h"
#include "pg_ext/state/entry_store.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/txn/owned_write.h"
#include "pg_ext/txn/whole_transaction.h"

namespace fence {

namespace {

class Append {
 public:
  Append(FunctionCallInfo call, const AppendCall& append)
      : append_(append), write_(call, append.owner), writer_(append.owner.name, epoch()) {}

  int64_t run();

 private:
  int64_t epoch() const { return append_.owner.claimant.epoch; }
  bool all_stored() const;
  void check_owner();
  [[noreturn]] void refuse_entry(const Reason& reason, int64_t number,
                                 Maybe<bool> already_stored = {});
  EntryVerdict judge_place(const NewEntry& entry);
  bool store(const NewEntry& entry);
  int store_run(const NewEntry* entries, int count);
  void check_repeat(int64_t idx) const;
  void begin();
  void end();

  const AppendCall& append_;
  OwnedWrite write_;
  EntryWriter writer_;
  StoredRecord found_;    // before this call gave the key life
  LogEnd end_;            // for expected_last
  int64_t trimmed_ = -1;  // when the call began
  int64_t stored_ = 0;
};

// Compares epoch and bytes only. Storing the writer would add 16 bytes to every entry.
bool Append::all_stored() const {
  return all_steps(append_.count, [&](int i) {
    const Place place = find_own_place(append_.owner.name, append_.entries[i], epoch());
    return place.taken && place.same_bytes;
  });
}

void Append::check_owner() {
  const Reason* reason = write_.judge();
  if (reason == nullptr) {
    return;
  }
  Refusal refusal =
      refusal_by(write_.record(), append_.owner.name, append_.owner.claimant, *reason);
  if (refusal.code() == Code::stale_epoch) {
    refusal.already_stored = all_stored();
  }
  refuse(refusal);
}

// The owner's own call, for another reason than ownership; so that is looked at again:
// the successor's entries must not be taken for a conflict.
void Append::refuse_entry(const Reason& reason, int64_t number, Maybe<bool> already_stored) {
  check_owner();
  Refusal refusal = refusal_by(found_, append_.owner.name, append_.owner.claimant, reason);
  refusal.number = number;
  refusal.already_stored = already_stored;
  refuse(refusal);
}

// Up to the record's tail entries of others may stand, which the unique key does not know
// as conflicts. Nothing of them can appear later. Who writes without an epoch stands alone
// on the key, and looks everywhere.
EntryVerdict Append::judge_place(const NewEntry& entry) {
  const StoredRecord& record = write_.record();
  LogEnd end;
  end.last = append_.owner.claimant.unfenced() ? entry.idx : record.tail_at_claim;
  end.trimmed = trimmed_;
  Place place;
  if (place_matters(entry.idx, end)) {
    place = find_place(append_.owner.name, entry, record);
  }
  return judge_entry(entry.idx, end, place, epoch(), write_.rule().identical_repeat);
}

// True when the entry is new.
bool Append::store(const NewEntry& entry) {
  const EntryWriter::Result result = writer_.write(entry);
  if (result.waited) {
    check_owner();
  }
  if (result.outcome != EntryWriter::Outcome::stored &&
      entry.idx <= find_trimmed(append_.owner.name, write_.record())) {
    refuse_entry(reasons::below_trim, entry.idx);  // a row that a trim could not remove
  }
  if (result.outcome == EntryWriter::Outcome::other_bytes) {
    refuse_entry(reasons::other_bytes, entry.idx);
  }
  return result.outcome == EntryWriter::Outcome::stored;
}

// Deals with the first entry, and with as many behind it as can be stored together. Returns how
// many these are.
int Append::store_run(const NewEntry* entries, int count) {
  const EntryVerdict verdict = judge_place(entries[0]);
  if (verdict.action == EntryAction::refuse) {
    refuse_entry(*verdict.refusal, entries[0].idx);
  }
  if (verdict.action == EntryAction::repeat) {
    return 1;
  }
  const int most = EntryWriter::run_length(entries, count);
  int length = 1;
  while (length < most && judge_place(entries[length]).action == EntryAction::store) {
    ++length;
  }
  writer_.stage(entries, length);
  for (int i = 0; i < length; ++i) {
    stored_ += store(entries[i]) ? 1 : 0;
  }
  return length;
}

// Unless this transaction has stored the entry itself, it may be a repeat of the one that did.
// Under identical_repeat, that can have been an earlier owner's.
void Append::check_repeat(int64_t idx) const {
  const OwnerCall& call = append_.owner;
  bool own = false;
  scan_entries(call.name, idx, idx, SnapshotSelf, [&](const IndexScan& scan) {
    own = is_own_row(scan.row());
    return !own;
  });
  if (!own && layer(Layer::resend_alone)) {
    note_repeat(repeat_refusal(reasons::resent_beside_writes, call.name.ns, call.name.key,
                               call.claimant, idx));
  }
}

void Append::begin() {
  check_owner();
  found_ = write_.record();
  if (append_.owner.claimant.unfenced()) {
    write_.give_life();
  }
  if (append_.expected_last.known) {
    write_.exclude_other_sessions();
    end_ = write_.find_end(append_.expected_last.value);
  }
  trimmed_ = append_.expected_last.known ? end_.trimmed : write_.trimmed();
}

void Append::end() {
  if (append_.expected_last.known) {
    const Reason* reason = judge_expected_last(append_.expected_last.value, end_, stored_ == 0);
    if (reason != nullptr) {
      refuse_entry(*reason, end_.last_ever());
    }
  }
  const Reason* repeated = append_.only_new ? judge_all_new(append_.count, stored_) : nullptr;
  if (repeated != nullptr) {
    refuse_entry(*repeated, append_.count - stored_, stored_ == 0);
  }
  if (stored_ == 0) {
    if (append_.hides_resend && !write_.is_bare()) {
      check_repeat(append_.entries[0].idx);
    }
    commit_like_a_write();
  }
  FinalCheck check;
  if (stored_ > 0) {
    check.lowest_stored = append_.entries[0].idx;
    if (append_.owner.claimant.unfenced()) {
      write_.note_unfenced_entry(append_.entries[append_.count - 1].idx);
    }
  }
  write_.end(check);
}

int64_t Append::run() {
  begin();
  // Most calls bring one entry, which needs no memory of its own.
  int done = store_run(append_.entries, append_.count);
  if (done < append_.count) {
    RowMemory memory;
    while (done < append_.count) {
      done += memory.run([&] { return store_run(append_.entries + done, append_.count - done); });
    }
    memory.end();
  }
  writer_.end();
  FENCE_FAILPOINT("append.stored");
  end();
  return stored_;
}

}  // namespace

int64_t run_append(FunctionCallInfo call, const AppendCall& append) {
  return Append(call, append).run();
}

}  // namespace fence

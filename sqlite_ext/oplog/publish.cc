// fenced_publish: moves a staged log to its final name, for exactly one of many.
#include "core/oplog/publish.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/state/content.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/owner_write.h"

namespace fence {

namespace {

const Reason foreign_staged = {
    Code::guard_broken, "an entry of the staged log was modified outside Fence",
    "run SELECT * FROM fence_verify, and find out what writes to the file without the extension"};

struct Publication {
  OwnerCall target;
  OwnerCall staged;  // It has the same epoch and writer.
  int64_t expected_last = 0;

  Seal mark() const {
    return publication_mark(target.name.ns, target.name.key, expected_last, target.claimant);
  }
};

// Everything that is read before anything is written.
struct BothLogs {
  LogState target;
  LogState staged;
  bool is_published = false;  // An earlier call has done it, and is repeated now.
};

// Checks the modes and the owners, and finds out whether this is a repeat.
BothLogs read_both(Call& call, const Publication& wanted) {
  BothLogs logs;
  logs.target = read_owned_log(call, wanted.target);
  const About about(call, wanted.staged.name);
  logs.staged = read_log(call, wanted.staged, judge_staged_mode);
  logs.is_published = is_repeated_publication(logs.staged.lives(), logs.staged.record.published,
                                              wanted.mark(), logs.target.end);
  const Record record = logs.staged.ownership();
  const Reason* reason = judge_staged_owner(record, wanted.staged.claimant);
  if (reason != nullptr && !logs.is_published) {
    call.refuse(ownership_refusal(reason, record, wanted.staged.claimant));
  }
  return logs;
}

StagedLog read_staged_range(Call& call, const LogName& name) {
  StagedLog staged;
  Query row(call, Sql::entry_range, {name.ns, name.key});
  if (row.expect_row() && row.integer(2) != 0) {
    call.require(read_columns(row, 0, staged.first, staged.last, staged.count),
                 reasons::corrupt_entry);
  }
  return staged;
}

void check_staged_log(Call& call, const Publication& wanted, const LogState& log) {
  const About about(call, wanted.staged.name);
  const StagedLog staged = read_staged_range(call, wanted.staged.name);
  if (const Reason* reason = judge_staged_log(staged, wanted.expected_last)) {
    Refusal refusal = ownership_refusal(reason, log.ownership(), wanted.staged.claimant);
    refusal.number = wanted.expected_last;
    call.refuse(refusal);
  }
}

// Follows the seals of a log from entry to entry, so that nothing gets a new seal that was not
// stored through Fence.
class SealWalk {
 public:
  SealWalk(const LogName& name, const LogState& log)
      : name_(name), log_(log), previous_(log.record.trim_seal) {}

  // Reads a row of Sql::entries, and refuses one that is not as it was stored.
  NewEntry take(Call& call, const Row& row) {
    const About about(call, name_);
    Entry entry;
    int64_t late = 0;
    Seal seal{};
    call.require(read_columns(row, 0, entry.idx, entry.epoch, entry.writer, AsBlob{entry.payload},
                              late, seal),
                 reasons::corrupt_entry);
    entry.late = late != 0;
    const Seal expected =
        seal_entry(log_.seal_key, entry.late ? Seal{} : previous_, name_.ns, name_.key, entry);
    call.require(seal == expected || !layer(Layer::tail_seal), foreign_staged);
    if (entry.late) {
      late_sum_ = add_seals(late_sum_, seal);
    } else {
      previous_ = seal;
    }
    return {entry.idx, entry.payload};
  }

  void check_end(Call& call) const {
    const About about(call, name_);
    call.require(late_sum_ == log_.record.late_sum || !layer(Layer::tail_seal), foreign_staged);
  }

 private:
  const LogName& name_;
  const LogState& log_;
  Seal previous_;
  Seal late_sum_{};
};

void move_log(Call& call, const Publication& wanted, BothLogs& logs) {
  const LogName& staged = wanted.staged.name;
  bring_to_life(call, wanted.target, logs.target);
  SealWalk walk(staged, logs.staged);
  for (Query rows(call, Sql::entries, {staged.ns, staged.key}); rows.next();) {
    insert_entry(call, wanted.target, walk.take(call, rows), logs.target);
  }
  walk.check_end(call);
  note_tail(logs.target);
  store_record(call, wanted.target.name, logs.target);
  end_life(call, staged, wanted.mark(), logs.staged);
}

}  // namespace

// (namespace, key, epoch, writer, staged_namespace, staged_key, expected_last): whether this
// caller's log is the one that is published.
FENCE_FUNCTION(fenced_publish) {
  Publication wanted;
  wanted.target = call.owner_call();
  wanted.staged.claimant = wanted.target.claimant;  // The target's mode judges the writer.
  LogName& staged = wanted.staged.name;
  staged.ns = call.name(4, reasons::bad_staged_namespace);
  staged.key = call.key(5, reasons::bad_staged_key);
  wanted.expected_last = call.number(6, reasons::bad_published_last);
  call.require(staged.ns != wanted.target.name.ns || staged.key != wanted.target.name.key,
               reasons::same_key);
  check_writer(call, wanted.target);
  bool is_published = false;
  const auto judge = [&](Call& asked) { read_both(asked, wanted); };
  run_alone(call, judge, [&] {
    BothLogs logs = read_both(call, wanted);
    is_published = logs.is_published || can_be_published_to(logs.target.end);
    if (is_published && !logs.is_published) {
      check_staged_log(call, wanted, logs.staged);
      move_log(call, wanted, logs);
    }
  });
  call.result(is_published);
}

}  // namespace fence

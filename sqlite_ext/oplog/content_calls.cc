// The owner's writes other than appends: the delete, the trim, and named values.
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/state/content.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/owner_write.h"

namespace fence {

namespace {

// Returns whether there is something to delete.
bool judge_deleter(Call& call, const OwnerCall& caller, const LogState& log) {
  const DeleteVerdict verdict = judge_delete(log.ownership(), log.lives(), caller.claimant);
  if (verdict.action == DeleteAction::refuse) {
    call.refuse(ownership_refusal(verdict.refusal, log.ownership(), caller.claimant));
  }
  return verdict.action == DeleteAction::remove;
}

// Takes the seals of the entries up to `mark` into the record. The chain goes on from the last of
// them that stood in it, and late ones leave the sum.
void move_seals(Call& call, const LogName& name, int64_t mark, StoredRecord& record) {
  for (Query rows(call, Sql::trimmed_seals, {name.ns, name.key, mark}); rows.next();) {
    int64_t late = 0;
    Seal seal{};
    call.require(read_columns(rows, 0, late, seal), reasons::corrupt_entry);
    if (late != 0) {
      record.late_sum = subtract_seals(record.late_sum, seal);
    } else {
      record.trim_seal = seal;
    }
  }
}

// The record is stored first, because it tells the trigger which entries may go.
int64_t trim(Call& call, const LogName& name, int64_t through, LogState& log) {
  const int64_t mark = trimmed_after(through, log.end);
  if (!log.lives() || mark == log.end.trimmed) {
    return 0;
  }
  note_tail(log);
  move_seals(call, name, mark, log.record);
  log.record.trimmed = mark;
  call.note_write();
  store_record(call, name, log);
  return remove_entries(call, name, mark);
}

}  // namespace

// (namespace, key, epoch, writer): the number of entries that were deleted.
FENCE_FUNCTION(fenced_delete) {
  const OwnerCall caller = call.owner_call();
  int64_t removed = 0;
  const auto judge = [&](Call& asked) {
    judge_deleter(asked, caller, read_log(asked, caller, judge_mode));
  };
  const auto write = [&] {
    LogState log = read_log(call, caller, judge_mode);
    if (judge_deleter(call, caller, log)) {
      call.note_write();
      removed = end_life(call, caller.name, {}, log);
      remember_claim(call, caller);
    }
  };
  run_durably(call, judge, write, OnRefusal::doom);
  call.result(removed);
}

// (namespace, key, epoch, writer, through_idx): the number of entries that were trimmed.
FENCE_FUNCTION(fenced_drop_prefix) {
  const OwnerCall caller = call.owner_call();
  const int64_t through = call.number(4, reasons::bad_through);
  int64_t removed = 0;
  run_owner_write(call, caller,
                  [&](LogState& log) { removed = trim(call, caller.name, through, log); });
  call.result(removed);
}

// (namespace, key, epoch, writer, name, value): false for a repeat, which stores nothing.
FENCE_FUNCTION(fenced_put) {
  const OwnerCall caller = call.owner_call();
  const std::string_view name = call.name(4, reasons::bad_value_name);
  const StoredValue value{caller.claimant.epoch, caller.claimant.writer,
                          call.payload(5, reasons::bad_value)};
  bool changes = false;
  run_known_write(call, caller, [&](LogState& log) {
    const FoundValue found =
        log.lives() ? read_value(call, caller.name, log.seal_key, name, value.value) : FoundValue();
    changes = put_changes(found, value.epoch);
    if (changes) {
      call.note_write();
      bring_to_life(call, caller, log);
      store_value(call, caller.name, log.seal_key, name, value, found.exists);
    }
  });
  call.result(changes);
}

// (namespace, key, epoch, writer, name): whether the value was there.
FENCE_FUNCTION(fenced_remove) {
  const OwnerCall caller = call.owner_call();
  const std::string_view name = call.name(4, reasons::bad_value_name);
  bool changes = false;
  run_known_write(call, caller, [&](LogState& log) {
    changes = remove_changes(read_value(call, caller.name, log.seal_key, name, {}));
    if (changes) {
      call.note_write();
      remove_value(call, caller, name);
    }
  });
  call.result(changes);
}

}  // namespace fence

// The owner's writes other than appends: delete, trim, and named values.
#include "core/base/argument.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/state/content.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// fenced_delete: the end of a key's life.

namespace {

bool judge_deleter(Connection* connection, const OwnerCall& call, LogState* log,
                   DeleteAction* action, Failure* failure) noexcept {
  if (!read_log(connection, call, judge_mode, log, failure)) {
    return false;
  }
  const DeleteVerdict verdict = judge_delete(log->ownership(), log->lives(), call.claimant);
  *action = verdict.action;
  if (verdict.action == DeleteAction::refuse) {
    failure->refuse(ownership_refusal(verdict.refusal, log->ownership(), call.claimant));
  }
  return verdict.action != DeleteAction::refuse;
}

bool run_delete(Connection* connection, const OwnerCall& call, int64_t* removed,
                Failure* failure) noexcept {
  const auto judge = [&](Failure* stale) {
    LogState log;
    DeleteAction action = DeleteAction::refuse;
    return name_refusal(call, judge_deleter(connection, call, &log, &action, stale), stale);
  };
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    LogState log;
    DeleteAction action = DeleteAction::refuse;
    if (!judge_deleter(connection, call, &log, &action, refused)) {
      return name_refusal(call, false, refused);
    }
    progress->partial = action == DeleteAction::remove;
    return action == DeleteAction::nothing ||
           (end_life(connection, call.name, {}, &log, removed, refused) &&
            remember_claim(connection, call, refused));
  };
  return run_durably(connection, judge, write, failure, OnRefusal::doom);
}

}  // namespace

void fenced_delete(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  OwnerCall call;
  int64_t removed = 0;
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_owner_call(connection, values, &call, &failure) ||
      !run_delete(connection, call, &removed, &failure)) {
    failure.name_key(call.name.ns, call.name.key);
    failure.raise(context);
    return;
  }
  sqlite3_result_int64(context, removed);
}

// fenced_drop_prefix: the beginning of a log that nobody needs any more.

namespace {

// What the seals of the entries up to mark were to the record: the chain goes on from
// the last of them that stood in it, and late ones leave the sum.
bool move_seals(Connection* connection, const LogName& name, int64_t mark, StoredRecord* record,
                Failure* failure) noexcept {
  Use use(connection, Sql::trimmed_seals);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(name.ns));
    bind_field(use.get(), 2, text_field(name.key));
    bind_field(use.get(), 3, integer_field(mark));
  }
  while (use.step()) {
    int64_t late = 0;
    Seal seal{};
    if (!read_integer(use.get(), 0, &late) || !read_16_bytes(use.get(), 1, seal.bytes)) {
      failure->refuse(reasons::corrupt_entry);
      return false;
    }
    if (late != 0) {
      record->late_sum = subtract_seals(record->late_sum, seal);
    } else {
      record->trim_seal = seal;
    }
  }
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

// The record first: by it the trigger knows which entries may go.
bool trim_locked(Connection* connection, const LogName& name, int64_t through, LogState* log,
                 int64_t* removed, WriteProgress* progress, Failure* failure) noexcept {
  const int64_t mark = trimmed_after(through, log->end);
  if (!log->lives() || mark == log->end.trimmed) {
    return true;
  }
  note_tail(log);
  if (!move_seals(connection, name, mark, &log->record, failure)) {
    return false;
  }
  log->record.trimmed = mark;
  progress->partial = true;
  return store_record(connection, name, log, failure) &&
         remove_entries(connection, name, mark, removed, failure);
}

}  // namespace

void fenced_drop_prefix(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  OwnerCall call;
  int64_t through = 0;
  int64_t removed = 0;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](LogState* log, WriteProgress* progress, Failure* refused) {
    return trim_locked(connection, call.name, through, log, &removed, progress, refused);
  };
  if (!scope.entered() || !read_owner_call(connection, values, &call, &failure) ||
      !read_number(values[4], reasons::bad_through, &through, &failure) ||
      !run_owner_write(connection, call, write, &failure)) {
    failure.name_key(call.name.ns, call.name.key);
    failure.raise(context);
    return;
  }
  sqlite3_result_int64(context, removed);
}

// Small named values of a key: fenced_put and fenced_remove.

namespace {

struct ValueCall {
  OwnerCall owner;
  std::string_view name;
  std::string_view value;
};

// (namespace, key, epoch, writer, name)
bool read_value_call(Connection* connection, sqlite3_value** values, ValueCall* call,
                     Failure* failure) noexcept {
  return read_owner_call(connection, values, &call->owner, failure) &&
         read_name(values[4], reasons::bad_value_name, &call->name, failure);
}

// *changed false: it is a repeat, and nothing is stored.
bool put(Connection* connection, const ValueCall& call, bool* changed, Failure* failure) noexcept {
  const auto write = [&](LogState* log, WriteProgress* progress, Failure* refused) {
    const LogName& name = call.owner.name;
    const Claimant& owner = call.owner.claimant;
    FoundValue found;
    if (log->lives() &&
        !read_value(connection, name, log->seal_key, call.name, call.value, &found, refused)) {
      return false;
    }
    *changed = put_changes(found, owner.epoch);
    if (!*changed) {
      return true;
    }
    if (!bring_to_life(connection, call.owner, log, progress, refused)) {
      return false;
    }
    progress->partial = true;
    const StoredValue value{owner.epoch, owner.writer, call.value};
    return store_value(connection, name, log->seal_key, call.name, value, found.exists, refused);
  };
  return run_owner_write(connection, call.owner, write, failure);
}

bool remove(Connection* connection, const ValueCall& call, bool* changed,
            Failure* failure) noexcept {
  const auto write = [&](LogState* log, WriteProgress* progress, Failure* refused) {
    FoundValue found;
    if (!read_value(connection, call.owner.name, log->seal_key, call.name, {}, &found, refused)) {
      return false;
    }
    *changed = remove_changes(found);
    if (!*changed) {
      return true;
    }
    progress->partial = true;
    return remove_value(connection, call.owner.name, call.owner.claimant, call.name, refused);
  };
  return run_owner_write(connection, call.owner, write, failure);
}

// Ends the call with what became of it.
void answer(sqlite3_context* context, const ValueCall& call, bool done, bool changed,
            Failure* failure) noexcept {
  if (done) {
    sqlite3_result_int(context, changed ? 1 : 0);
    return;
  }
  failure->name_key(call.owner.name.ns, call.owner.name.key);
  failure->raise(context);
}

}  // namespace

void fenced_put(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  ValueCall call;
  bool changed = false;
  Failure failure;
  const CallScope scope(connection, &failure);
  const bool done = scope.entered() && read_value_call(connection, values, &call, &failure) &&
                    read_bytes(values[5], reasons::bad_value, &call.value, &failure) &&
                    put(connection, call, &changed, &failure);
  answer(context, call, done, changed, &failure);
}

void fenced_remove(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  ValueCall call;
  bool changed = false;
  Failure failure;
  const CallScope scope(connection, &failure);
  const bool done = scope.entered() && read_value_call(connection, values, &call, &failure) &&
                    remove(connection, call, &changed, &failure);
  answer(context, call, done, changed, &failure);
}

}  // namespace fence

#include "pg_ext/txn/commit_check.h"

#include "core/base/layer.h"
#include "core/oplog/append.h"
#include "pg_ext/engine/arguments.h"
#include "pg_ext/engine/evidence.h"
#include "pg_ext/state/entry_store.h"
#include "pg_ext/state/lock_holder.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/shard_owner.h"
#include "pg_ext/state/trim_store.h"

namespace fence {

namespace {

// A shard, under Share of its space, or a delegation, under Share of its key: neither moves any
// more.
void judge_other_now(const RecordName& name, const Claimant& claimant, const FinalCheck& check) {
  const Refusal refusal = name.kind == Kind::delegation
                              ? judge_stored_lock(name, {claimant.writer, check.token}).refusal
                              : judge_stored_shard(name.ns, shard_of_text(name.key), claimant);
  if (refusal.refused()) {
    log_refusal(refusal);
    raise_error(refusal);
  }
}

void judge_key(const RecordName& name, const StoredRecord& record, const Claimant& claimant) {
  const Reason* reason = judge_owner(record.ownership(), claimant);
  if (reason != nullptr) {
    const Refusal refusal = refusal_by(record, name, claimant, *reason);
    log_refusal(refusal);
    raise_error(refusal);
  }
}

}  // namespace

void check_mode_now(const RecordName& name, Mode mode, bool outside_space) {
  if (name.kind != Kind::key) {
    return;
  }
  const NamespaceRule rule = namespace_rule(name.ns);
  const bool changed = rule.mode != mode || (outside_space && rule.in_space);
  if (changed && layer(Layer::mode_check)) {
    raise_error(about(name, reasons::mode_changed));
  }
}

// What a savepoint has taken back is still the lowest that was stored: the rows tell.
void check_not_trimmed(const RecordName& name, const StoredRecord& record, const Claimant& claimant,
                       const Maybe<int64_t>& lowest_stored) {
  if (!lowest_stored.known || lowest_stored.value > record.trimmed || !layer(Layer::trim_check)) {
    return;
  }
  const int64_t lost = find_own_stored(name, claimant.epoch, lowest_stored.value, record.trimmed);
  if (lost >= 0) {
    Refusal refusal = refusal_by(record, name, claimant, reasons::below_trim);
    refusal.number = lost;
    raise_error(refusal);
  }
}

StoredRecord CommitCheck::judge(const RecordName& name, const Claimant& claimant,
                                const FinalCheck& check) {
  if (name.kind != Kind::key) {
    judge_other_now(name, claimant, check);
    return {};
  }
  const StoredRecord record = records_.read(name, check.row);
  judge_key(name, record, claimant);
  check_not_trimmed(name, record, claimant, check.lowest_stored);
  return record;
}

void CommitCheck::settle(const RecordName& name, const Claimant& claimant,
                         const FinalCheck& check) {
  const StoredRecord record = judge(name, claimant, check);
  if (check.trims) {
    end();  // a page is not pruned while it is being read
    fold_trim_marks(name, record);
  }
}

}  // namespace fence

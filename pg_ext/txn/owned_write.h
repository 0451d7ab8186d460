// What every write to a key does before and after its own work: say who one is, read the
// record, judge; and judge again under the lock that a claim cannot pass.
#ifndef FENCE_PG_EXT_OWNED_WRITE_H
#define FENCE_PG_EXT_OWNED_WRITE_H

#include "core/oplog/append.h"
#include "core/state/mode.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/txn/transaction.h"

namespace fence {

// ZF010 where the epoch is NULL, the mode wants one, and the writer is none, either: that
// comes before every ZF012.
void check_writer(const OwnerCall& call);

// The rule of the call's namespace; ZF012 where it does not take the call.
NamespaceRule check_mode(const OwnerCall& call);
// The same for calls that are about ownership, and need an epoch in every mode.
NamespaceRule check_owner_mode(const OwnerCall& call);

// Asserts the key, and refuses unless the caller owns it. Returns its record.
StoredRecord assert_and_check(const OwnerCall& call, Mode mode);

// ZF012 unless more statements can follow in the transaction.
void check_in_block(const RecordName& name);
// All that fence_assert does after reading its arguments.
void assert_in_block(const OwnerCall& call);

// The transactions that have asserted the key or shard for another owner.
Holders find_other_owners(const OwnerCall& call);

// Hands those of a key to the watchdog, if the caller is its owner.
void watch_other_owners(const OwnerCall& call);

class OwnedWrite {
 public:
  // First thing in a write, after its ZF010. call: the one that may be all its transaction
  // does (nullptr: it is not). Checks rights and mode, and asserts; read the record next.
  OwnedWrite(FunctionCallInfo call, const OwnerCall& owner);

  // Reads the record anew. Returns why the caller does not own the key, or nullptr.
  const Reason* judge();
  // The same, and refuses with what a detail can say.
  void check_owner();

  const OwnerCall& owner() const { return owner_; }
  const NamespaceRule& rule() const { return rule_; }
  bool is_bare() const { return bare_; }  // see bare_call.h
  // Of what was judged last.
  const StoredRecord& record() const { return record_; }
  int64_t trimmed() const;
  // Where the log ends, by looking for its last entry. See find_log_end.
  LogEnd find_end(int64_t likely_last = -1) const;

  // Two sessions of one owner that both need this come one after the other.
  void exclude_other_sessions() const;

  // For who writes without an epoch: the key lives, if it did not, and has no owner.
  void give_life();
  // Such an entry was stored: the owner, if there is one, must look before it stores there.
  void note_unfenced_entry(int64_t idx);

  // Checks the owner, and stores a value. nullptr removes it. Returns whether that changed
  // anything.
  bool change_value(std::string_view value_name, const std::string_view* value);

  // Last thing, with what is to be looked at again at commit.
  void end(FinalCheck check);

 private:
  const OwnerCall& owner_;
  NamespaceRule rule_;
  bool bare_ = false;
  StoredRecord record_;
  CommitCheck last_;  // of a bare call, which end() must end
};

}  // namespace fence

#endif

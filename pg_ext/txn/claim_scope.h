// How a call that changes the owner of keys holds them. The first claim of an autocommit statement
// is alone: it commits at once and keeps its locks until then. Any other is open: it keeps only
// the locks of its keys, under the current savepoint, and the commit checks the rest again.
// A claim of more keys than the lock table holds is open too, but keeps not even those: it unlocks
// each key once its record is written, and the next to lock the key finds the uncommitted row.
#ifndef FENCE_PG_EXT_CLAIM_SCOPE_H
#define FENCE_PG_EXT_CLAIM_SCOPE_H

#include "core/lease/lease.h"
#include "core/state/mode.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/lock/claim_wait.h"
#include "pg_ext/state/record_store.h"

namespace fence {

class ClaimScope {
 public:
  // keys: how many the call names.
  ClaimScope(FunctionCallInfo call, int keys);

  // Before anything else. It keeps a pipeline's first statement from committing at once.
  void keep_open() { form_ = Form::open; }

  bool is_open() const { return form_ == Form::open || holds_by_rows(); }
  bool holds_by_rows() const { return form_ == Form::by_rows || form_ == Form::first_by_rows; }

  // If holds_by_rows(), before the first lock_key(): takes the locks that others wait on.
  void show_rows() const;

  // Before lock_key(): if the claim is open, only a rival evicts it within this time.
  void honour_for(int64_t duration_ms) { honoured_ms_ = is_open() ? duration_ms : 0; }

  // ZF012 if the transaction's snapshot would hide what the key's previous owner commits before the
  // lock is granted, unless the call is the whole statement and the transaction ends with it. A key
  // without a record passes, unless it was deposed or purged after the snapshot.
  void check_takeover(const RecordName& name, const StoredRecord& record) const;

  // Takes Exclusive on the key, after every commit in progress. False, with nothing locked, as for
  // enter_claim_queue(). Raises a refusal if the transaction has asserted the key and lost it.
  bool lock_key(const RecordName& name, Waiting waiting, int64_t deadline, const Recheck& recheck);
  void unlock_key(const RecordName& name) const;

  // After the last lock_key(): waits for commits of very many keys, which lock no single key.
  void lock_domain() const;
  void unlock_domain() const;

  // After lock_domain(): the rule that the claim goes by.
  NamespaceRule settle_rule(std::string_view ns);

  // After the record is written: asserts the key for the rest of the transaction.
  void own(const RecordName& name, const Claimant& claimant, Mode mode);

 private:
  enum class Form : unsigned char {
    alone,           // asserts nothing: it is the whole transaction, or claims several keys
    alone_asserted,  // of one key, which the rest of its statement may write to
    open,
    by_rows,
    first_by_rows,  // would be alone if the lock table had capacity for its keys
  };
  static Form form_of(FunctionCallInfo call, int keys);

  // Whether Fence had done nothing yet in this autocommit statement.
  bool is_first() const { return !is_open() || form_ == Form::first_by_rows; }
  // Whether the transaction may do more than this call.
  bool goes_on() const { return form_ != Form::alone; }
  void show_open(uint64_t hash) const;
  void show_deadline();

  FunctionCallInfo call_;
  Form form_;
  int64_t honoured_ms_ = 0;
  int64_t deadline_ = 0;
  uint64_t space_ = 0;
};

// Whether this transaction has claimed or deleted the key, and so keeps others from it.
bool is_claimed_here(const RecordName& name);

// Whether it has asserted the key without claiming it.
bool is_only_asserted_here(const RecordName& name);

// Unknown until the transaction's first lock or try makes it.
Maybe<LockSecret>& lock_secret();

// For a further lock of a key that it has claimed: as ClaimScope::honour_for(), from now on.
void honour_again(int64_t duration_ms);

// Raises the refusal that the commit would, if the transaction has asserted the key and lost it. A
// claim that replaced the assertion unchecked would let the writes made under it commit.
void check_earlier_assertion(const RecordName& name);

// ZF011 if the transaction cannot lock that many more keys without filling the lock table.
void check_room_for_keys(const RecordName& name, int keys);

}  // namespace fence

#endif

#include "pg_ext/delegation/delegation_commit.h"

#include <cstring>
#include <iterator>

#include "pg_ext/delegation/delegation_call.h"
#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/life.h"
#include "pg_ext/txn/commit.h"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
}

namespace fence {

namespace {

// WAL up to which the holder's commits may be unflushed; 0: none is. Those of very many keys are
// not waited for.
uint64_t flush_position(const StoredDelegation& stored, int count) {
  if (count > most_marked) {
    return unknown_position;
  }
  return stored.flush_to == 0 ? 0 : GetXLogInsertRecPtr();
}

// A released lock is unlisted, so that calls about its holder's locks do not pay for it. That takes
// new index entries, and again at the next grant. So the few locks that this session releases again
// and again stay listed, until another lock takes their place here.
struct Released {
  uint64_t hash;
  char* scope;  // nullptr unless it was left listed
  char* key;
};
Released lately[64];

char* keep_text(std::string_view text) {
  auto* copy = static_cast<char*>(MemoryContextAllocZero(TopMemoryContext, text.size() + 1));
  return static_cast<char*>(std::memcpy(copy, text.data(), text.size()));
}

// The key is not locked while somebody holds it: his delegation_renew_all would leave it out.
void unlist(const RecordName& name) {
  if (!read_delegation(name).delegation.released ||
      !try_hold_lock(key_tag(name.hash), ExclusiveLock)) {
    return;
  }
  StoredDelegation stored = read_delegation(name);
  if (!stored.delegation.released) {
    let_go(key_tag(name.hash), ExclusiveLock);
  } else if (!stored.unlisted) {
    stored.unlisted = true;
    write_delegation(name, stored);
  }
}

bool stays_listed(const RecordName& name) {
  Released& place = lately[name.hash % std::size(lately)];
  const Released before = place;
  if (before.hash == name.hash) {
    if (before.scope == nullptr) {
      place = {name.hash, keep_text(name.ns), keep_text(name.key)};
    }
    return true;
  }
  place = {name.hash, nullptr, nullptr};
  if (before.scope != nullptr) {
    unlist({before.scope, before.key, before.hash, Kind::delegation});
    pfree(before.scope);
    pfree(before.key);
  }
  return false;
}

// Has nobody said yet that there are some? Of a key whose home is another database nobody does.
bool is_to_note(const StoredDelegation& stored) {
  return stored.delegation.exists && stored.flush_to == 0;
}

// Other sessions of the holder may be at the row, for as long as they have this lock.
bool try_to_note(const Assertion& one) {
  if (!try_hold_lock(holder_tag(one.claimant.writer), ExclusiveLock)) {
    return false;
  }
  StoredDelegation stored = read_delegation(one.name);
  if (is_to_note(stored)) {
    stored.flush_to = unknown_position;
    write_delegation(one.name, stored);
  }
  return true;
}

}  // namespace

Refusal recheck_delegation(const RecordName& name, const Holding& by) {
  return judge_stored_lock(name, by).refusal;
}

// What this very transaction commits under it is flushed at once, and all before it.
void release_delegation(const Assertion& one, const Assertions& asserted, int count) {
  const Life life = find_life();
  StoredDelegation stored = read_delegation(one.name);
  const Holding by = {one.claimant.writer, one.token};
  // It was the newest token when he was told that he gives it back: a renewal since, by another
  // of his sessions, does not keep it.
  if (!is_his(stored.delegation, by, moment_of(one.name.ns, life))) {
    return;
  }
  const bool wrote = asserted.find(one.name) != nullptr;
  if (wrote) {
    ForceSyncCommit();
  }
  stored.delegation.released = true;
  stored.unlisted = !stays_listed(one.name);
  stored.flush_to = wrote ? 0 : flush_position(stored, count);
  write_delegation(one.name, stored);
}

bool note_unflushed_delegation(const Assertion& one, bool locked) {
  return !is_to_note(read_delegation(one.name)) || (locked && try_to_note(one));
}

}  // namespace fence

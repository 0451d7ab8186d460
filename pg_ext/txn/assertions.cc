#include "pg_ext/txn/assertions.h"

#include <cstring>

#include "core/base/layer.h"
#include "pg_ext/state/shard_name.h"

namespace fence {

namespace {

struct Bucket {
  uint64_t hash;
  Assertion* first;
};

Assertion* copy(const RecordName& name, const Claimant& claimant, int level, MemoryContext memory) {
  const size_t size = sizeof(Assertion) + name.ns.size() + name.key.size();
  auto* made = static_cast<Assertion*>(MemoryContextAlloc(memory, size));
  char* bytes = reinterpret_cast<char*>(made + 1);
  std::memcpy(bytes, name.ns.data(), name.ns.size());
  std::memcpy(bytes + name.ns.size(), name.key.data(), name.key.size());
  made->name.ns = {bytes, name.ns.size()};
  made->name.key = {bytes + name.ns.size(), name.key.size()};
  made->name.hash = name.hash;
  made->name.kind = name.kind;
  made->claimant = claimant;
  made->level = level;
  made->mode = Mode::required;
  made->lowest_stored = Maybe<int64_t>();
  made->trims = false;
  made->outside_space = false;
  made->marked = false;
  ItemPointerSetInvalid(&made->row);
  made->token = Token();
  made->judged_at = InvalidCommandId;
  made->replaced = false;
  made->claim = -1;
  made->space = 0;
  made->renew_ms = 0;
  made->counted = false;
  made->next_of_hash = nullptr;
  return made;
}

void mark_replaced(const Assertion& later, bool replaced) {
  Assertion* one = later.next_of_hash;
  while (one != nullptr && !same_record(one->name, later.name)) {
    one = one->next_of_hash;
  }
  if (one != nullptr) {
    one->replaced = replaced;
  }
}

HTAB* make_table(MemoryContext memory) {
  HASHCTL layout;
  std::memset(&layout, 0, sizeof layout);
  layout.keysize = sizeof(uint64_t);
  layout.entrysize = sizeof(Bucket);
  layout.hcxt = memory;
  return hash_create("fence assertions", 64, &layout, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
}

}  // namespace

Assertion* Assertions::find(const RecordName& name) const {
  if (count_ == 0) {
    return nullptr;
  }
  const auto* bucket =
      static_cast<const Bucket*>(hash_search(by_hash_, &name.hash, HASH_FIND, nullptr));
  Assertion* one = bucket == nullptr ? nullptr : bucket->first;
  while (one != nullptr && !same_record(one->name, name)) {
    one = one->next_of_hash;
  }
  return one;
}

bool Assertions::stands_at(int i, const RecordName& name) const {
  return i < count_ && !all_[i]->replaced && same_record(all_[i]->name, name);
}

Assertion* Assertions::find_key(std::string_view ns, std::string_view key) {
  return find_next({ns, key},
                   [](const RecordName& name) { return record_hash(name.ns, name.key); });
}

Assertion* Assertions::find_lock(std::string_view scope, std::string_view key) {
  return find_next({scope, key, 0, Kind::delegation},
                   [](const RecordName& name) { return delegation_name(name.ns, name.key).hash; });
}

bool Assertions::contains_shard(std::string_view space, int shard) {
  const ShardText text(shard);
  return find_next({space, text.view(), 0, Kind::shard},
                   [](const RecordName& name) { return space_hash(name.ns); }) != nullptr;
}

Assertion* Assertions::find_next(const RecordName& name, uint64_t (*hash)(const RecordName& name)) {
  if (stands_at(last_asked_, name)) {
    return all_[last_asked_];
  }
  if (stands_at(last_asked_ + 1, name)) {
    return all_[++last_asked_];
  }
  if (count_ == 0) {
    return nullptr;
  }
  Assertion* found = find({name.ns, name.key, hash(name), name.kind});
  if (found != nullptr) {
    last_asked_ = found->place;
  }
  return found;
}

Assertion* Assertions::add(const RecordName& name, const Claimant& claimant, int level) {
  MemoryContext memory = memory_ != nullptr ? memory_ : TopTransactionContext;
  if (by_hash_ == nullptr) {
    by_hash_ = make_table(memory);
  }
  if (count_ == capacity_) {
    const int wanted = capacity_ == 0 ? 16 : capacity_ * 2;
    const Size size = static_cast<Size>(wanted) * sizeof *all_;
    void* grown =
        all_ == nullptr ? MemoryContextAllocHuge(memory, size) : repalloc_huge(all_, size);
    all_ = static_cast<Assertion**>(grown);
    capacity_ = wanted;
  }
  Assertion* made = copy(name, claimant, level, memory);
  bool found = false;
  auto* bucket = static_cast<Bucket*>(hash_search(by_hash_, &name.hash, HASH_ENTER, &found));
  made->next_of_hash = found ? bucket->first : nullptr;
  bucket->first = made;
  mark_replaced(*made, true);
  made->place = count_;
  all_[count_++] = made;
  return made;
}

Assertion* Assertions::add_copy(const Assertion& earlier, int level) {
  Assertion* made = add(earlier.name, earlier.claimant, level);
  const Assertion added = *made;
  *made = earlier;
  made->level = level;
  made->place = added.place;
  made->next_of_hash = added.next_of_hash;
  made->replaced = made->marked = made->counted = false;
  return made;
}

void Assertions::release_level(int level) {
  // Newest last, and a savepoint's assertions are younger than those below it.
  for (int i = count_ - 1; i >= 0 && all_[i]->level >= level; --i) {
    all_[i]->level = level - 1;
  }
}

void Assertions::drop_last() {
  const Assertion* gone = all_[--count_];
  auto* bucket = static_cast<Bucket*>(hash_search(by_hash_, &gone->name.hash, HASH_FIND, nullptr));
  bucket->first = gone->next_of_hash;  // the newest of a bucket stands first
  mark_replaced(*gone, !layer(Layer::claim_restores));
  pfree(all_[count_]);
}

}  // namespace fence

// How a record is named, and the hash of its name that stands in lock tags.
#ifndef FENCE_PG_EXT_RECORD_NAME_H
#define FENCE_PG_EXT_RECORD_NAME_H

#include <cstdint>
#include <string_view>

#include "core/base/name.h"
#include "core/hash/siphash.h"

namespace fence {

// What a name stands for.
enum class Kind : unsigned char {
  key,           // of a namespace
  shard,         // of a space: ns is the space, key the number of the shard
  shard_of_key,  // likewise, of a key that was asserted and counts only while its shard is owned,
                 // too
  delegation,    // a record lock: ns is the scope
};

struct RecordName {
  std::string_view ns;
  std::string_view key;
  // Of both: see record_hash(). Of a shard it is that of its space, whose lock covers all of
  // them: see space_hash().
  uint64_t hash = 0;
  Kind kind = Kind::key;
};

// Also stored in the record, so that a lock can be traced back to its key. Keyed with
// a constant: whoever makes two keys collide makes them wait for each other, no more.
// It must not include the table's OID, because a restore changes the OID and keeps the hash.
uint64_t record_hash(std::string_view ns, std::string_view key) noexcept;

// The name of a record lock. Its hash is another than that of a record of the same name.
RecordName delegation_name(std::string_view scope, std::string_view key) noexcept;

// Stands in the lock tags that show who has asserted the name: of a shard its own hash, though the
// lock of its space is the one that covers it.
uint64_t mark_hash(const RecordName& name) noexcept;

// The first 8 bytes of a checksum as a number.
uint64_t first_word(const Seal& sum) noexcept;

inline bool same_record(const RecordName& left, const RecordName& right) noexcept {
  return left.key == right.key && left.ns == right.ns && left.kind == right.kind;
}

}  // namespace fence

#endif

#include "pg_ext/state/shard_name.h"

#include "core/base/number.h"
#include "core/hash/siphash.h"
#include "pg_ext/state/namespace_store.h"

namespace fence {

namespace {

constexpr unsigned char space_hash_key[16] = {'f', 'e', 'n', 'c', 'e', ' ', 's', 'h',
                                              'a', 'r', 'd', 's', ' ', 't', 'a', 'g'};

}  // namespace

uint64_t space_hash(std::string_view space) noexcept {
  SipHash128 hash(space_hash_key);
  hash.add_text(space);
  return first_word(hash.finish());
}

uint64_t bound_space_hash(std::string_view ns) {
  return namespace_rule(ns).in_space ? space_hash(shard_space_of(ns)) : 0;
}

int shard_of_text(std::string_view key) { return static_cast<int>(parse_decimal(key).value); }

RecordName shard_name(std::string_view space, int shard) {
  return {space, psprintf("%d", shard), space_hash(space), Kind::shard};
}

}  // namespace fence

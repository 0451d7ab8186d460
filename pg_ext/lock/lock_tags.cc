#include "core/hash/siphash.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/lock/key_lock.h"

namespace fence {

namespace {

LOCKTAG make_tag(uint64_t hash, uint16 kind) {
  LOCKTAG tag;
  SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, static_cast<uint32>(hash >> 32),
                       static_cast<uint32>(hash), kind);
  return tag;
}

}  // namespace

LOCKTAG key_tag(uint64_t hash) { return make_tag(hash, tag_key); }

LOCKTAG claimant_tag(uint64_t hash, const Claimant& claimant) {
  return make_tag(claimant_hash(hash, claimant), tag_claimant);
}

LOCKTAG insert_tag(uint64_t hash, int64_t epoch) {
  return make_tag(hash ^ static_cast<uint64_t>(epoch), tag_insert);
}

LOCKTAG claim_queue_tag(uint64_t hash) { return make_tag(hash, tag_claim_queue); }

LOCKTAG gate_tag(uint64_t hash) { return make_tag(hash, tag_gate); }

LOCKTAG opener_tag(uint64_t hash, const VirtualTransactionId& id) {
  const auto session = static_cast<uint64_t>(compat::session_number(id));
  return make_tag(hash ^ (session << 32 | id.localTransactionId), tag_opener);
}

LOCKTAG any_open_claim_tag() { return make_tag(7, tag_domain); }

LOCKTAG lease_tag(uint64_t hash) { return make_tag(hash, tag_lease); }

LOCKTAG domain_tag() { return make_tag(0, tag_domain); }

LOCKTAG many_tag() { return make_tag(1, tag_domain); }

LOCKTAG trims_tag() { return make_tag(2, tag_domain); }

LOCKTAG life_tag() { return make_tag(3, tag_domain); }

LOCKTAG any_waiter_tag() { return make_tag(4, tag_domain); }

LOCKTAG renewals_tag() { return make_tag(5, tag_domain); }

LOCKTAG leases_tag() { return make_tag(6, tag_domain); }

LOCKTAG holder_tag(const WriterHash& holder) { return claimant_tag(0, {0, holder}); }

LOCKTAG queue_tag(uint64_t hash) { return make_tag(hash, tag_queue); }

LOCKTAG waiter_tag(uint64_t hash) { return make_tag(hash, tag_waiter); }

LOCKTAG turn_tag(uint64_t hash) { return make_tag(hash, tag_turn); }

// Rounded up, so that a loop of acquires shares a few locks.
LOCKTAG deadline_tag(int64_t deadline) {
  return make_tag(static_cast<uint64_t>(deadline) | 63, tag_deadline);
}

LOCKTAG unfenced_tag(uint64_t hash) { return claimant_tag(hash, nobody); }

uint64_t claimant_hash(uint64_t hash, const Claimant& claimant) {
  const unsigned char none[16] = {};
  SipHash128 sum(none);
  sum.add_u64(hash);
  sum.add_u64(static_cast<uint64_t>(claimant.epoch));
  sum.add(claimant.writer.bytes, sizeof claimant.writer.bytes);
  return first_word(sum.finish());
}

}  // namespace fence

#include "sqlite_ext/base/seal.h"

namespace fence {

namespace {

// What is sealed, so that a record can never pass for an entry.
constexpr uint64_t entry_kind = 1;
constexpr uint64_t record_kind = 2;
constexpr uint64_t value_kind = 3;
constexpr uint64_t namespace_kind = 4;
constexpr uint64_t protection_kind = 5;
constexpr uint64_t space_kind = 6;
constexpr uint64_t shard_kind = 7;
constexpr uint64_t executor_kind = 8;
constexpr uint64_t table_settings_kind = 18;

void add_number(SipHash128* hash, int64_t number) noexcept {
  hash->add_u64(static_cast<uint64_t>(number));
}

}  // namespace

Seal seal_entry(const SealKey& seal_key, const Seal& previous, std::string_view ns,
                std::string_view key, const Entry& entry) noexcept {
  SipHash128 hash(seal_key.bytes);
  hash.add_u64(entry_kind);
  hash.add(previous.bytes, sizeof previous.bytes);
  hash.add_text(ns);
  hash.add_text(key);
  add_number(&hash, entry.idx);
  add_number(&hash, entry.epoch);
  hash.add(entry.writer.bytes, sizeof entry.writer.bytes);
  hash.add_u64(entry.late ? 1 : 0);
  hash.add_text(entry.payload);
  return hash.finish();
}

Seal seal_record(const SealKey& seal_key, std::string_view ns, std::string_view key,
                 const StoredRecord& record) noexcept {
  SipHash128 hash(seal_key.bytes);
  hash.add_u64(record_kind);
  hash.add_text(ns);
  hash.add_text(key);
  add_number(&hash, record.epoch);
  hash.add(record.writer.bytes, sizeof record.writer.bytes);
  hash.add_u64(record.deleted_at.known ? 1 : 0);
  add_number(&hash, record.deleted_at.value);
  add_number(&hash, record.tail);
  hash.add(record.tail_seal.bytes, sizeof record.tail_seal.bytes);
  add_number(&hash, record.trimmed);
  hash.add(record.trim_seal.bytes, sizeof record.trim_seal.bytes);
  hash.add(record.late_sum.bytes, sizeof record.late_sum.bytes);
  add_number(&hash, record.reset_last);
  hash.add_u64(record.published.known ? 1 : 0);
  hash.add(record.published.value.bytes, sizeof record.published.value.bytes);
  return hash.finish();
}

Seal seal_value(const SealKey& seal_key, std::string_view ns, std::string_view key,
                std::string_view name, const StoredValue& value) noexcept {
  SipHash128 hash(seal_key.bytes);
  hash.add_u64(value_kind);
  hash.add_text(ns);
  hash.add_text(key);
  hash.add_text(name);
  add_number(&hash, value.epoch);
  hash.add(value.writer.bytes, sizeof value.writer.bytes);
  hash.add_text(value.value);
  return hash.finish();
}

// An empty space adds nothing, so the checksums that formats 1 and 2 stored stay valid.
Seal seal_namespace(const SealKey& seal_key, std::string_view ns, const NamespaceRule& rule,
                    std::string_view space) noexcept {
  SipHash128 hash(seal_key.bytes);
  hash.add_u64(namespace_kind);
  hash.add_text(ns);
  hash.add_text(mode_name(rule.mode));
  hash.add_u64(rule.identical_repeat ? 1 : 0);
  add_number(&hash, rule.floor);
  if (!space.empty()) {
    hash.add_text(space);
  }
  return hash.finish();
}

Seal seal_protection(const SealKey& seal_key, const StoredProtection& protection) noexcept {
  SipHash128 hash(seal_key.bytes);
  hash.add_u64(protection_kind);
  hash.add_text(protection.relation);
  hash.add_text(protection.ns);
  hash.add_text(protection.key_columns);
  hash.add_u64(protection.key.known ? 1 : 0);
  hash.add_text(protection.key.value);
  hash.add_text(authority_name(protection.authority));
  hash.add_text(subscriber_name(protection.subscriber));
  return hash.finish();
}

Seal seal_table_settings(const SealKey& seal_key, std::string_view relation,
                         const TableSettings& settings) noexcept {
  SipHash128 hash(seal_key.bytes);
  hash.add_u64(table_settings_kind);
  hash.add_text(relation);
  hash.add_u64(settings.columns.known ? 1 : 0);
  hash.add_text(settings.columns.value);
  hash.add_text(inserts_name(settings.inserts));
  hash.add_text(protect_mode_name(settings.mode));
  hash.add_u64(settings.warned_ms.known ? 1 : 0);
  hash.add_u64(static_cast<uint64_t>(settings.warned_ms.value));
  return hash.finish();
}

Seal seal_space(const SealKey& seal_key, const StoredSpace& space) noexcept {
  SipHash128 hash(seal_key.bytes);
  hash.add_u64(space_kind);
  hash.add_text(space.name);
  add_number(&hash, space.shards);
  add_number(&hash, space.lease_ms);
  add_number(&hash, space.revoke_ms);
  add_number(&hash, space.incarnation);
  add_number(&hash, space.revision);
  add_number(&hash, space.due_ms);
  hash.add(space.boot.bytes, sizeof space.boot.bytes);
  return hash.finish();
}

Seal seal_shard(const SealKey& seal_key, std::string_view space,
                const StoredShard& shard) noexcept {
  SipHash128 hash(seal_key.bytes);
  hash.add_u64(shard_kind);
  hash.add_text(space);
  add_number(&hash, shard.shard);
  add_number(&hash, shard.epoch);
  add_number(&hash, shard.seen);
  hash.add(shard.owner.bytes, sizeof shard.owner.bytes);
  hash.add(shard.writer.bytes, sizeof shard.writer.bytes);
  hash.add(shard.next.bytes, sizeof shard.next.bytes);
  add_number(&hash, shard.since_ms);
  return hash.finish();
}

Seal seal_executor(const SealKey& seal_key, std::string_view space,
                   const Executor& executor) noexcept {
  SipHash128 hash(seal_key.bytes);
  hash.add_u64(executor_kind);
  hash.add_text(space);
  hash.add(executor.id.bytes, sizeof executor.id.bytes);
  hash.add(executor.writer.bytes, sizeof executor.writer.bytes);
  hash.add_text(executor.address);
  hash.add_text(tenure_name(executor.tenure));
  add_number(&hash, executor.deadline_ms);
  add_number(&hash, executor.replacements);
  add_number(&hash, executor.replaced_ms);
  return hash.finish();
}

Seal add_seals(const Seal& left, const Seal& right) noexcept {
  Seal sum;
  unsigned carry = 0;
  for (int i = 0; i < 16; ++i) {
    const unsigned digit = carry + left.bytes[i] + right.bytes[i];
    sum.bytes[i] = static_cast<unsigned char>(digit & 0xff);
    carry = digit >> 8;
  }
  return sum;
}

Seal subtract_seals(const Seal& left, const Seal& right) noexcept {
  Seal difference;
  int borrow = 0;
  for (int i = 0; i < 16; ++i) {
    const int digit = left.bytes[i] - right.bytes[i] - borrow;
    difference.bytes[i] = static_cast<unsigned char>(digit & 0xff);
    borrow = digit < 0 ? 1 : 0;
  }
  return difference;
}

}  // namespace fence

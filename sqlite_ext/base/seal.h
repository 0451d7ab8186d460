// The seals: keyed checksums that let fence_verify find what was changed past
// every trigger. The key is random for each file, so that rows of one file do
// not pass in another. A seal finds damage and carelessness; whoever edits the
// file on purpose can read the key in it.
#ifndef FENCE_SQLITE_EXT_SEAL_H
#define FENCE_SQLITE_EXT_SEAL_H

#include <cstdint>
#include <string_view>

#include "core/base/boot_id.h"
#include "core/base/layer.h"
#include "core/hash/siphash.h"
#include "core/protect/protection.h"
#include "core/protect/settings.h"
#include "core/shard/shard_space.h"
#include "core/state/mode.h"
#include "core/state/ownership.h"

namespace fence {

inline bool is_sealed(const Seal& stored, const Seal& computed) {
  return stored == computed || !layer(Layer::record_seal);
}

struct SealKey {
  unsigned char bytes[16] = {};
};

// An entry without its seal.
struct Entry {
  int64_t idx = 0;
  int64_t epoch = 0;
  WriterHash writer{};
  std::string_view payload;
  // Stored below the then newest entry: outside the chain, summed up in the record.
  bool late = false;
};

// A record without its seal, as fence_meta_v1 has it.
struct StoredRecord {
  int64_t epoch = 0;
  WriterHash writer{};
  Maybe<int64_t> deleted_at;
  int64_t tail = -1;
  Seal tail_seal{};
  int64_t trimmed = -1;
  Seal trim_seal{};
  Seal late_sum{};
  int64_t reset_last = -1;
  Maybe<Seal> published;
};

// A named value without its seal.
struct StoredValue {
  int64_t epoch = 0;
  WriterHash writer{};
  std::string_view value;
};

// previous: the seal of the newest entry before this one; zeros for the first
// entry of a log and for a late one.
// A late entry cannot join the chain. In idx order, every later checksum would have to be
// rewritten. In arrival order, a trim would remove links from the middle.
Seal seal_entry(const SealKey& seal_key, const Seal& previous, std::string_view ns,
                std::string_view key, const Entry& entry) noexcept;

Seal seal_record(const SealKey& seal_key, std::string_view ns, std::string_view key,
                 const StoredRecord& record) noexcept;

Seal seal_value(const SealKey& seal_key, std::string_view ns, std::string_view key,
                std::string_view name, const StoredValue& value) noexcept;

// space: the shard space that it is bound to; empty: none.
Seal seal_namespace(const SealKey& seal_key, std::string_view ns, const NamespaceRule& rule,
                    std::string_view space) noexcept;

// A row of fence_protected_setting_v1.
struct TableSettings {
  Maybe<std::string_view> columns;  // a JSON array of names; unknown: all
  Inserts inserts = Inserts::owner;
  ProtectMode mode = ProtectMode::refuse;
  Maybe<int64_t> warned_ms;

  // Whether some writes need no assertion, even in mode refuse.
  bool is_shared() const noexcept { return columns.known || inserts == Inserts::anyone; }
};

Seal seal_table_settings(const SealKey& seal_key, std::string_view relation,
                         const TableSettings& settings) noexcept;

// A protected table without its seal, as fence_protected_v1 has it.
struct StoredProtection {
  std::string_view relation;
  std::string_view ns;
  std::string_view key_columns;  // a JSON array of names
  Maybe<std::string_view> key;
  Authority authority = Authority::epoch;
  Subscriber subscriber = Subscriber::refuse;
  TableSettings settings;  // stored and sealed separately
};

Seal seal_protection(const SealKey& seal_key, const StoredProtection& protection) noexcept;

// A shard space without its seal, as fence_shard_space_v1 has it.
struct StoredSpace {
  std::string_view name;
  int64_t shards = 0;
  int64_t lease_ms = 0;
  int64_t revoke_ms = 0;
  int64_t incarnation = 1;
  int64_t revision = 0;
  int64_t due_ms = INT64_MAX;
  BootId boot;
};

// A shard of it, as fence_shard_v1 has it. Owner, its writer and next are zeros where there is
// none.
struct StoredShard {
  int64_t shard = 0;
  int64_t epoch = -1;
  int64_t seen = -1;
  WriterHash owner{};
  WriterHash writer{};
  WriterHash next{};
  int64_t since_ms = 0;
};

Seal seal_space(const SealKey& seal_key, const StoredSpace& space) noexcept;
Seal seal_shard(const SealKey& seal_key, std::string_view space, const StoredShard& shard) noexcept;
Seal seal_executor(const SealKey& seal_key, std::string_view space,
                   const Executor& executor) noexcept;

// The sum of two seals modulo 2^128: the same in whatever order late entries are
// met, and invertible when one is trimmed.
Seal add_seals(const Seal& left, const Seal& right) noexcept;
Seal subtract_seals(const Seal& left, const Seal& right) noexcept;

}  // namespace fence

#endif

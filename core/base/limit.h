// How large the input of one call may be. docs/limits.md lists these with the limits of names,
// shards and durations, which are defined beside the rules that use them.
#ifndef FENCE_CORE_LIMIT_H
#define FENCE_CORE_LIMIT_H

#include <cstddef>
#include <cstdint>

#include "core/base/refusal.h"

namespace fence {

// A payload or value. PostgreSQL prints a byte as two digits into at most 1 GiB, so one longer row
// would make pg_dump fail for the whole database.
inline constexpr size_t longest_pg_payload = 536'000'000;
// A row of SQLite has at most 1,000,000,000 bytes, names included.
inline constexpr size_t longest_sqlite_payload = 999'000'000;

// The payloads of one batch, with the length that precedes each on both engines.
inline constexpr size_t longest_batch = 999'000'000;
inline constexpr size_t payload_header_size = 4;
inline constexpr int64_t most_batch_entries = 10'000'000;

// The most that PostgreSQL's jsonb holds.
inline constexpr size_t longest_json = 268'435'455;
inline constexpr int deepest_json = 2000;

inline constexpr int64_t most_claims = 1'000'000;
inline constexpr int64_t most_renewed = 100'000;
inline constexpr int64_t most_asserted_keys = 10'000'000;
inline constexpr int64_t most_reported_shards = 1'000'000;
// As many as a primary key has on PostgreSQL.
inline constexpr int most_key_columns = 32;
// As many as a table has on PostgreSQL.
inline constexpr int most_owned_columns = 1600;
// Homes, and participants: each grant goes through all names.
inline constexpr int most_members = 1024;

// In each, %n is the limit.
namespace reasons {
extern const Reason long_payload;
extern const Reason long_batch;
extern const Reason many_entries;
}  // namespace reasons

}  // namespace fence

#endif

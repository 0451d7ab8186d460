// What an executor reports about shards, as JSON. An element of the wrong form is an error. One
// whose numbers are only out of range is left out, because a report must not fail a renewal.
#ifndef FENCE_CORE_SHARD_REPORT_H
#define FENCE_CORE_SHARD_REPORT_H

#include "core/json/json_list.h"
#include "core/shard/shard.h"

namespace fence {

namespace lists {
extern const ListRule previous;  // take_held
extern const ListRule claimed;   // take_held
extern const ListRule fenced;    // take_conflict
extern const ListRule shards;    // take_shard_number
}  // namespace lists

Taken take_shard_number(const JsonElement& element, int* shard) noexcept;
Taken take_held(const JsonElement& element, HeldShard* held) noexcept;
Taken take_conflict(const JsonElement& element, Conflict* conflict) noexcept;

}  // namespace fence

#endif

// The named values of a key, and the removal of its entries and values. Each row goes through the
// guard, once the record says that it may.
#ifndef FENCE_SQLITE_EXT_CONTENT_H
#define FENCE_SQLITE_EXT_CONTENT_H

#include "core/oplog/value.h"
#include "sqlite_ext/state/log_store.h"

namespace fence {

struct Sweep;

// Removes the entries up to and including `through`, and returns their number.
int64_t remove_entries(Call& call, const LogName& name, int64_t through);

// Deletes a key: its record keeps the floor, and its entries and values go. `published` says where
// its log went, if that is the reason. Returns the number of entries.
int64_t end_life(Call& call, const LogName& name, const Maybe<Seal>& published, LogState& log);

// Removes a key's record, handover and history. The triggers require that the key is deleted, and
// that the namespace's floor has reached its epoch.
void forget_key(Call& call, const LogName& name);

// Reads a value, and compares it with `wanted`. It fails with ZF019 for an impossible row, and with
// ZF020 for one whose seal is broken.
FoundValue read_value(Call& call, const LogName& name, const SealKey& seal_key,
                      std::string_view value_name, std::string_view wanted);

// Whether the key has a value that keeps it from that sweep.
bool has_data_value(Call& call, const LogName& name, const Sweep& sweep);

// Stores a value with its seal.
void store_value(Call& call, const LogName& name, const SealKey& seal_key,
                 std::string_view value_name, const StoredValue& value, bool replaces);

// Removes a value on behalf of its key's owner, in the two steps that the trigger asks for.
void remove_value(Call& call, const OwnerCall& caller, std::string_view value_name);

}  // namespace fence

#endif

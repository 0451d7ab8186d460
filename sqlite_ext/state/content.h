// Taking content away: entries and values go one row at a time, each through the
// guard, once the record says that they may.
#ifndef FENCE_SQLITE_EXT_CONTENT_H
#define FENCE_SQLITE_EXT_CONTENT_H

#include "core/oplog/value.h"
#include "sqlite_ext/state/log_store.h"

namespace fence {

struct Sweep;

// Removes the entries up to and including through; *removed: how many.
bool remove_entries(Connection* connection, const LogName& name, int64_t through, int64_t* removed,
                    Failure* failure) noexcept;

// Deletes a key: its record keeps the floor, its entries and values go.
// published: where its log went to, if that is why.
bool end_life(Connection* connection, const LogName& name, const Maybe<Seal>& published,
              LogState* log, int64_t* removed, Failure* failure) noexcept;

// Removes a key's record, handover and history. The triggers require that the key is deleted, and
// that the namespace's floor has reached its epoch.
bool forget_key(Connection* connection, const LogName& name, Failure* failure) noexcept;

// The named values of a key, as the file holds them.

// Reads it and checks what was read: ZF019 for values that cannot be, ZF020 for one
// whose seal is broken.
bool read_value(Connection* connection, const LogName& name, const SealKey& seal_key,
                std::string_view value_name, std::string_view wanted, FoundValue* found,
                Failure* failure) noexcept;

// Sets *found if the key has a value that keeps it from that sweep.
bool find_data_value(Connection* connection, const LogName& name, const Sweep& sweep, bool* found,
                     Failure* failure) noexcept;

// Stores a value, sealed; taken: in the place of another one.
bool store_value(Connection* connection, const LogName& name, const SealKey& seal_key,
                 std::string_view value_name, const StoredValue& value, bool taken,
                 Failure* failure) noexcept;

// Removes one on behalf of owner, in the two steps that the trigger asks for.
bool remove_value(Connection* connection, const LogName& name, const Claimant& owner,
                  std::string_view value_name, Failure* failure) noexcept;

// Deletes the row of a value of a deleted key.
bool delete_value_row(Connection* connection, const LogName& name, std::string_view value_name,
                      Failure* failure) noexcept;

}  // namespace fence

#endif

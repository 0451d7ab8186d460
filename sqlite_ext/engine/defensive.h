// When Fence switches SQLITE_DBCONFIG_DEFENSIVE on, under which SQLite itself refuses writes to
// Fence's tables. That is at load, with two exceptions:
//   - In an empty file it waits for the first call, because no dump can be loaded under DEFENSIVE.
//   - While the marker stands before Fence's triggers, as in a loaded dump, SQLite 3.41 and later
//     could not read the schema. fence_install() moves the marker.
#ifndef FENCE_SQLITE_EXT_DEFENSIVE_H
#define FENCE_SQLITE_EXT_DEFENSIVE_H

namespace fence {

struct Connection;

enum class Defensive : unsigned char { settled, pending, withheld };

// At load.
void begin_defensive(Connection* connection) noexcept;

// At the start of a call: switches it on if it is pending and that is safe now.
void settle_defensive(Connection* connection) noexcept;

// After the marker was put in its place.
void return_defensive(Connection* connection) noexcept;

// Whether DEFENSIVE covers Fence's tables in this SQLite. Before 3.37 it covers only tables that
// follow their virtual table in the schema, and the marker has to come last.
bool has_shadow_tables() noexcept;

}  // namespace fence

#endif

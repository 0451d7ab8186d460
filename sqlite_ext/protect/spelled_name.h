// Names as they are written in SQL: "Order", [Order], `Order`, 'Order', main."Order". A text is
// tried as the name itself first, because a real name may contain quotes and dots.
#ifndef FENCE_SQLITE_EXT_SPELLED_NAME_H
#define FENCE_SQLITE_EXT_SPELLED_NAME_H

#include <string_view>

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/protect/table_shape.h"
#include "sqlite_ext/state/protection_store.h"

namespace fence {

// The table's name, which only the schema main may precede. Returns the text itself where it spells
// no such name, or where the arena has failed.
std::string_view spelled_table(std::string_view text, Arena* arena) noexcept;

// Replaces each name by the one that it spells, unless a column has exactly that name. *json: the
// list with the names as the schema has them. ZF010 if two turn out to be the same.
bool respell_columns(const TableShape& shape, const ListRule& rule, TextList* columns,
                     std::string_view* json, Arena* arena, Failure* failure) noexcept;

// Reads the shape of the table that a call names, and puts the real names of the table and its key
// columns into `wanted`.
bool read_spelled_table(Connection* connection, StoredProtection* wanted, TextList* columns,
                        TableShape* shape, Arena* arena, Failure* failure) noexcept;

}  // namespace fence

#endif

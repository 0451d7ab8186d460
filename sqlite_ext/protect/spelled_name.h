// Names as they are written in SQL: "Order", [Order], `Order`, 'Order', main."Order". A text is
// tried as the name itself first, because a real name may contain quotes and dots.
#ifndef FENCE_SQLITE_EXT_SPELLED_NAME_H
#define FENCE_SQLITE_EXT_SPELLED_NAME_H

#include "sqlite_ext/protect/table_shape.h"
#include "sqlite_ext/state/protection_store.h"

namespace fence {

// Returns the table's name, which only the schema main may precede, or the text itself if it spells
// no such name.
std::string_view spelled_table(Call& call, std::string_view text);

// Replaces each name by the one that it spells, unless a column has exactly that name. Returns the
// JSON list of the names as the schema has them. It fails with ZF010 if two are the same.
std::string_view respell_columns(Call& call, const TableShape& shape, const ListRule& rule,
                                 ColumnNames columns);

}  // namespace fence

#endif

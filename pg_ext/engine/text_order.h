// The order of texts under COLLATE "C", found by a shorter way than the server's.
#ifndef FENCE_PG_EXT_TEXT_ORDER_H
#define FENCE_PG_EXT_TEXT_ORDER_H

#include "pg_ext/base/server.h"

namespace fence {

// Lets an open b-tree of Fence's tables use it, in this session's memory of that index alone, until
// the server reads the index anew. Nothing that is stored depends on it.
void compare_quickly(Relation btree);

}  // namespace fence

#endif

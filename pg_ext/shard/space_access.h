// Which role may do what with a space of shards: what it may do with the namespaces that are
// bound to it.
#ifndef FENCE_PG_EXT_SPACE_ACCESS_H
#define FENCE_PG_EXT_SPACE_ACCESS_H

#include <string_view>

namespace fence {

// May the current role see who owns what in it? Who may read all namespaces may, or one of them
// that is bound to it.
bool may_see_space(std::string_view space);

// 42501 where it may not.
void check_may_see_space(std::string_view space);

// For who registers, renews and so on: 25006 in a read-only transaction or on a standby, 42501
// where the role may write neither to all namespaces nor to one that is bound to it.
void check_may_use_space(std::string_view space);

}  // namespace fence

#endif

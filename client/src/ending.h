// Whether a statement of the application ends its transaction, as far as its first words tell.
#ifndef FENCE_CLIENT_ENDING_H
#define FENCE_CLIENT_ENDING_H

#include <string_view>

namespace fence {
inline namespace client {

enum class Ending { none, commit, rollback };

// The connection cannot tell: after AND CHAIN it is in a transaction again, and after a lost answer
// it knows nothing.
Ending ending_of(std::string_view sql);

}  // namespace client
}  // namespace fence

#endif

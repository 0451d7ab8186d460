// What kind of statement the application has written, as far as its words tell.
#ifndef FENCE_CLIENT_ENDING_H
#define FENCE_CLIENT_ENDING_H

#include <string>
#include <string_view>

namespace fence {
inline namespace client {

enum class Ending { none, commit, rollback };

// The connection cannot tell: after AND CHAIN it is in a transaction again, and after a lost answer
// it knows nothing.
Ending ending_of(std::string_view sql);

// Whether it begins with INSERT, UPDATE, DELETE or MERGE.
bool changes_rows(std::string_view sql);
// Whether it has the name set_config anywhere, in any case.
bool may_change_setting(const std::string& sql);

}  // namespace client
}  // namespace fence

#endif

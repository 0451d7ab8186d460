// What the command shares with the opening of a Database, because it upgrades and examines a Fence
// that Database::open refuses.
#ifndef FENCE_CLIENT_OPENING_H
#define FENCE_CLIENT_OPENING_H

#include "fence/database.h"

namespace fence {
inline namespace client {

// All clients have these words.
constexpr const char* too_old =
    "Fence in this database is older than 0.4.0; install the current release, and then run "
    "`fence install`";

// Like Database::open_lazily without fencing, but it neither installs nor refuses.
Database open_unchecked(const std::string& url, Options options);
bool is_too_old(const Database& database);

}  // namespace client
}  // namespace fence

#endif

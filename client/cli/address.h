// The command's database: where its address is found, and the forms that drivers give it.
#ifndef FENCE_CLI_ADDRESS_H
#define FENCE_CLI_ADDRESS_H

#include <optional>
#include <string>

namespace fence::cli {

// Set by `fence run`. It is not FENCE_URL, with which the child may name another database.
constexpr const char* run_url_variable = "FENCE_RUN_URL";

// The URL for Database::open, from --url or else from the environment. Throws ProgrammingError,
// which never repeats the address because that can hold a password.
std::string find_url(const std::optional<std::string>& option);

// The same database as libpq's URL, or as a SQLite URL that is valid in any directory.
std::string url_for_child(const std::string& url);

}  // namespace fence::cli

#endif

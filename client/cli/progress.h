// A bar on the terminal while a statement takes its time.
#ifndef FENCE_CLI_PROGRESS_H
#define FENCE_CLI_PROGRESS_H

#include <functional>
#include <optional>
#include <string>

#include "fence/database.h"

namespace fence::cli {

// Returns what ask returns. The bar fills where the time has a bound, and else moves to and fro:
// the database does not say how far it is. None where the standard error is no terminal.
Result with_progress(const std::string& label, std::optional<Duration> bound,
                     const std::function<Result()>& ask);

}  // namespace fence::cli

#endif

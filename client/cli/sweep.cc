// `fence sweep`: calls fence_sweep until it has examined the whole namespace.
#include <thread>

#include "client/cli/progress.h"
#include "client/cli/report.h"
#include "client/src/access.h"

namespace fence::cli {

namespace {

// Not Database::query, because only a call overrides a default isolation level that is too high.
Json sweep_batch(const Database& database, const Values& values) {
  Pool& pool = *Access::pool(database);
  return Json::parse(pool.run(pool.call("fence_sweep", values), Effect::commits).value().text());
}

// Returns how many keys it has removed.
int64_t sweep_namespace(const Database& database, const std::string& ns, Duration age, bool jobs) {
  int64_t removed = 0;
  for (Value after;;) {
    const auto began = std::chrono::steady_clock::now();
    const Json batch = sweep_batch(database, {ns, age.count(), after, jobs});
    removed += batch["removed"].number().value_or(0);
    if (batch["next"].is_null()) {
      return removed;
    }
    after = batch["next"].text();
    if (database.engine() == Engine::sqlite) {
      // Other writers poll for the file's lock. Without a pause, they would hardly ever find it
      // free, and their leases would expire.
      std::this_thread::sleep_for(std::chrono::steady_clock::now() - began);
    }
  }
}

}  // namespace

Exit sweep(const Arguments& arguments) {
  const std::optional<Duration> age =
      arguments.duration("older-than", Duration(0), Bare::refused, longest_age);
  if (!age) {
    throw ProgrammingError(
        "sweep needs --older-than; hint: pass an age such as 1d, longer than any owner without a "
        "lease keeps its key");
  }
  const Database database = arguments.open();
  const Result result = with_progress("sweeping", {}, [&] {
    const int64_t removed =
        sweep_namespace(database, arguments.operands()[0], *age, arguments.has("jobs"));
    return Result{{"removed"}, {Values{removed}}};
  });
  return show({{"sweep", result, Section::Form::record}}, arguments);
}

}  // namespace fence::cli

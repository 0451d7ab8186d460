#include "client/cli/progress.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <future>

namespace fence::cli {

Result with_progress(const std::string& label, std::optional<Duration> bound,
                     const std::function<Result()>& ask) {
  if (isatty(STDERR_FILENO) == 0) {
    return ask();
  }
  constexpr int64_t width = 30;
  constexpr int64_t way = width - 3;
  constexpr Duration tick{100};
  std::future<Result> answer = std::async(std::launch::async, ask);
  for (int64_t ticks = 1; answer.wait_for(tick) == std::future_status::timeout; ++ticks) {
    std::string bar(width, '.');
    if (bound) {
      std::fill_n(bar.begin(), std::min(width, ticks * tick * width / std::max(*bound, tick)), '#');
    } else {
      bar.replace(way - std::abs(ticks % (2 * way) - way), 3, "###");
    }
    std::fprintf(stderr, "\r%s [%s] %.1f s", label.c_str(), bar.c_str(),
                 std::chrono::duration<double>(ticks * tick).count());
  }
  std::fputs("\r\033[K", stderr);
  return answer.get();
}

}  // namespace fence::cli

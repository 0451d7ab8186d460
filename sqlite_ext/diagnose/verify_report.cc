#include "sqlite_ext/diagnose/verify_report.h"

#include <algorithm>
#include <span>
#include <utility>

#include "sqlite_ext/base/arena.h"

namespace fence {

void VerifyReport::begin(std::string_view ns, std::string_view key) {
  ns_ = copy_bytes(check_name(ns) == NameFault::none ? ns : "", names_);
  key_ = copy_bytes(check_key(key) == NameFault::none ? key : "", names_ + longest_name);
  count_ = 0;
}

void VerifyReport::add(const Problem& problem, const Maybe<int64_t>& idx) {
  const std::span found(found_, count_);
  if (std::ranges::find(found, &problem, &Found::problem) == found.end()) {
    found_[count_++] = {&problem, idx};
  }
}

std::optional<Finding> VerifyReport::take() {
  if (count_ == 0) {
    return std::nullopt;
  }
  // The members of Problems lie in memory in the order of their declarations.
  Found* first = std::ranges::min_element(found_, found_ + count_, {}, &Found::problem);
  const auto [problem, idx] = std::exchange(*first, found_[--count_]);
  return Finding{problem->severity, problem->object, problem->text, ns_, key_, idx};
}

}  // namespace fence

// A term is the time for which one server has the data. It ends with a promotion, a copy of the
// files or an adoption, and the next one may lack the last commits of this one.
#ifndef FENCE_CORE_STATE_TERM_H
#define FENCE_CORE_STATE_TERM_H

#include <cstdint>

namespace fence {

constexpr int64_t unknown_server = 0;

// Where the data is.
struct Site {
  int64_t generation = 0;
  int64_t timeline = 0;
  int64_t server = unknown_server;  // the same for the life of a data directory, and not in a copy
};

struct Term {
  enum class Cause : int64_t { install, promotion, copy, adoption, quorum_promotion };

  Site site;
  int64_t copies = 0;  // how often the data has changed its server and kept its timeline
  int64_t began_us = 0;
  Cause cause = Cause::install;
  int64_t accepted = 0;  // 1: an administrator has said that nothing was lost
};

// What a claim records in place of the timeline. Without copies it is the timeline, as in 0.1.0.
constexpr uint32_t term_number(int64_t timeline, int64_t copies) noexcept {
  return static_cast<uint32_t>(timeline) + (static_cast<uint32_t>(copies) << 20);
}
constexpr uint32_t term_number(const Term& term) noexcept {
  return term_number(term.site.timeline, term.copies);
}

// The term that is in force at the site: the stored one, or the next, beginning now. An unknown
// server is never taken for a copy.
Term term_at(const Term& stored, const Site& site, int64_t now_us) noexcept;

}  // namespace fence

#endif

#include "core/state/term.h"

namespace fence {

namespace {

// If the clock is behind the last term's beginning: room for the epochs that were minted in it.
constexpr int64_t least_step_us = 1'000'000'000;

}  // namespace

Term term_at(const Term& stored, const Site& site, int64_t now_us) noexcept {
  const bool promoted = site.timeline != stored.site.timeline;
  const bool copied = !promoted && site.server != stored.site.server &&
                      site.server != unknown_server && stored.site.server != unknown_server;
  const bool adopted = site.generation != stored.site.generation;
  if (!promoted && !copied && !adopted) {
    Term same = stored;
    same.site.server = site.server == unknown_server ? stored.site.server : site.server;
    return same;
  }
  Term next;
  next.site = site;
  next.copies = stored.copies + (copied ? 1 : 0);
  next.began_us = now_us > stored.began_us ? now_us : stored.began_us + least_step_us;
  next.cause = adopted  ? Term::Cause::adoption
               : copied ? Term::Cause::copy
                        : Term::Cause::promotion;
  return next;
}

}  // namespace fence

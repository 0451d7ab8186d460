// Scopes whose delegations guard effects outside this database: fence_internal.external_scope.
#ifndef FENCE_PG_EXT_SCOPE_STORE_H
#define FENCE_PG_EXT_SCOPE_STORE_H

#include <cstdint>
#include <string_view>

#include "core/delegation/delegation.h"

namespace fence {

struct Scope {
  Effects effects = Effects::database;
  int64_t longest_ms = 0;   // the longest lease that was granted there
  int64_t incarnation = 0;  // of the life that noted it

  // The longest lease that an earlier life than that one can have granted. A life notes none before
  // it has waited that out.
  int64_t longest_before(int64_t life) const { return incarnation == life ? 0 : longest_ms; }
};

// What is committed now.
Scope find_scope(std::string_view name);

// The longest of all scopes that an earlier life can have granted; 0: none.
int64_t longest_lease_before(int64_t life);

// Notes a lease of that life, before somebody has it: a later life has to wait it out. Flushed with
// this transaction. Under a lock of renewals_tag().
void note_lease(std::string_view name, int64_t lease_ms, int64_t life);

// Flushed with this transaction. Under Exclusive of renewals_tag(), so nobody grants meanwhile.
void write_scope(std::string_view name, const Scope& scope);

}  // namespace fence

#endif

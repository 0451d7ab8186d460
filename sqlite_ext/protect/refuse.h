// The refusals of this folder often say in words of their own what is wrong with a table.
#ifndef FENCE_SQLITE_EXT_PROTECT_REFUSE_H
#define FENCE_SQLITE_EXT_PROTECT_REFUSE_H

#include "sqlite_ext/engine/call.h"

namespace fence {

// The words stand for the reason's %f. They must last until the call ends.
inline Refusal refusal_of(const Reason& reason, const char* words = "", int64_t number = 0) {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.fault = words;
  refusal.number = number;
  return refusal;
}

}  // namespace fence

#endif

// The refusals of an acquire or a lock that was allowed to wait, but could not.
#ifndef FENCE_SQLITE_EXT_COULD_NOT_WAIT_H
#define FENCE_SQLITE_EXT_COULD_NOT_WAIT_H

#include "core/base/refusal.h"

namespace fence {

// A lock is refused outside a transaction, so its hints must not advise that.
constexpr const char* could_not_wait = "%k is not free, and the call could not wait because %f";
constexpr Reason cannot_wait = {
    Code::contended, could_not_wait,
    "call it outside a transaction, in a SELECT without FROM, after other SELECTs have finished"};
constexpr Reason overtaken = {Code::contended, could_not_wait,
                              "run ROLLBACK and retry, or call it outside a transaction"};
constexpr Reason lock_comes_late = {
    Code::contended, could_not_wait,
    "run ROLLBACK, and call it first after a plain BEGIN, in a SELECT without FROM, after other "
    "SELECTs have finished"};
constexpr Reason lock_cannot_wait = {Code::contended, could_not_wait,
                                     "run ROLLBACK, and retry the transaction later"};

}  // namespace fence

#endif

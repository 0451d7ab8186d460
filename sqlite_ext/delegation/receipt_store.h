// fence_request_v1 has the answers to grants that had a request_id.
#ifndef FENCE_SQLITE_EXT_RECEIPT_STORE_H
#define FENCE_SQLITE_EXT_RECEIPT_STORE_H

#include "core/delegation/delegation.h"
#include "sqlite_ext/engine/call.h"

namespace fence {

// Returns the newest receipt with that mark, or zeros. One whose seal is broken counts as expired.
GrantReceipt read_receipt(Call& call, const SealKey& seal_key, const RequestMark& mark);

// It also deletes the oldest receipts, if they have expired.
void store_receipt(Call& call, const SealKey& seal_key, const RequestMark& mark,
                   const GrantReceipt& receipt, const Moment& moment);

}  // namespace fence

#endif

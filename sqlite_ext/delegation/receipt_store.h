// fence_request_v1: the answers to grants that had a request_id.
#ifndef FENCE_SQLITE_EXT_RECEIPT_STORE_H
#define FENCE_SQLITE_EXT_RECEIPT_STORE_H

#include "core/delegation/delegation.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

// The newest receipt with that mark. One whose seal is broken counts as expired.
bool read_receipt(Connection* connection, const SealKey& seal_key, const RequestMark& mark,
                  GrantReceipt* receipt, Failure* failure) noexcept;

// Also deletes the oldest receipts, if they have expired.
bool store_receipt(Connection* connection, const SealKey& seal_key, const RequestMark& mark,
                   const GrantReceipt& receipt, const Moment& moment, Failure* failure) noexcept;

}  // namespace fence

#endif

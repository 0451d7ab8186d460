// fence_request_v1: the answers to grants that had a request_id. In a file of format 4 nothing is
// found or stored.
#ifndef FENCE_SQLITE_EXT_RECEIPT_STORE_H
#define FENCE_SQLITE_EXT_RECEIPT_STORE_H

#include "core/delegation/delegation.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

// The newest receipt with that mark. One whose seal is broken counts as expired.
bool read_receipt(Connection* connection, const Control& control, const RequestMark& mark,
                  GrantReceipt* receipt, Failure* failure) noexcept;

// Also deletes the oldest receipts, if they have expired.
bool store_receipt(Connection* connection, const Control& control, const RequestMark& mark,
                   const GrantReceipt& receipt, const Moment& moment, Failure* failure) noexcept;

}  // namespace fence

#endif

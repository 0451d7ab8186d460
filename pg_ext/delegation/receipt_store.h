// fence_internal.request: the answers to grants that had a request_id.
#ifndef FENCE_PG_EXT_RECEIPT_STORE_H
#define FENCE_PG_EXT_RECEIPT_STORE_H

#include "core/delegation/delegation.h"

namespace fence {

struct StoredReceipt {
  GrantReceipt receipt;
  bool flushed = false;  // the grant's commit waited for the disk and for standbys
};

// The newest committed receipt with that mark.
StoredReceipt read_receipt(const RequestMark& mark);

// Call after the grant's other writes. Also deletes some expired receipts.
void store_receipt(const RequestMark& mark, const GrantReceipt& receipt, const Moment& moment);

}  // namespace fence

#endif

#include "pg_ext/txn/lease_changes.h"

#include "core/base/layer.h"
#include "pg_ext/state/home_store.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/state/record_store.h"

namespace fence {

void store_renewal(const Assertion& renewed) {
  const Record owner = {RecordState::live, renewed.claimant.epoch, renewed.claimant.writer};
  StoredLease stored = read_lease(renewed.name);
  const KeyLease before = stored.lease;
  stored.lease = extend_lease(owner, before, renewed.renew_ms, begin_lease_clock());
  write_lease(renewed.name, stored);
  if (must_flush_lease(before, stored.lease) && layer(Layer::durable_claim)) {
    flush_with_this_transaction();
  }
}

bool is_still_owned(const Assertion& released) {
  return judge_owner(read_record(released.name, Reading::glance).ownership(), released.claimant) ==
         nullptr;
}

// The lease's row stays for the next owner to update in place.
void store_release(const Assertion& released) {
  if (!is_still_owned(released)) {
    return;
  }
  StoredRecord record = read_record(released.name, Reading::locked);
  record.writer = nobody.writer;
  write_record(released.name, record);
  if (layer(Layer::durable_claim)) {
    flush_with_this_transaction();
  }
}

}  // namespace fence

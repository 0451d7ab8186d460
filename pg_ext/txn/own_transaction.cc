#include "pg_ext/txn/own_transaction.h"

#include "core/base/layer.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "tcop/utility.h"
}

namespace fence {

void check_alone(const RecordName& name, const Reason& reason) {
  if (layer(Layer::claim_alone) &&
      (!in_autocommit() || in_pipeline() || has_assertions() || has_claimed())) {
    raise_error(about(name, reason));
  }
}

void begin_own_transaction() {
  note_claim();
  commit_at_once();
}

void check_may_administer() {
  PreventCommandIfReadOnly("this call");
  PreventCommandIfParallelMode("this call");
}

}  // namespace fence

#include "pg_ext/table/owner_rights.h"

extern "C" {
#include "commands/sequence.h"
}

namespace fence {

// Whoever calls has no right to it by himself.
int64_t last_value_of(Oid sequence) {
  int64_t value = 0;
  as_owner_of_fence([&] {
    LOCAL_FCINFO(call, 1);
    InitFunctionCallInfoData(*call, nullptr, 1, InvalidOid, nullptr, nullptr);
    call->args[0] = {ObjectIdGetDatum(sequence), false};
    const Datum last = pg_sequence_last_value(call);
    value = call->isnull ? 0 : DatumGetInt64(last);
  });
  return value;
}

void set_last_value(Oid sequence, int64_t value) {
  as_owner_of_fence(
      [&] { DirectFunctionCall2(setval_oid, ObjectIdGetDatum(sequence), Int64GetDatum(value)); });
}

}  // namespace fence

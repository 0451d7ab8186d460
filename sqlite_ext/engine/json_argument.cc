#include "sqlite_ext/engine/json_argument.h"

namespace fence {

std::string_view read_json(SqlCall& call, int argument) {
  if (call.type(argument) != SQLITE_BLOB) {
    return call.text(argument);
  }
  const auto size = static_cast<size_t>(sqlite3_value_bytes(call.value(argument)));
  const auto* bytes = static_cast<const char*>(sqlite3_value_blob(call.value(argument)));
  call.require_memory(bytes != nullptr || size == 0);
  return {bytes, call.ok() ? size : 0};
}

void check_list(Call& call, Refusal refusal) {
  if (refusal.refused()) {
    refusal.fault = call.copy(refusal.fault);
    call.refuse(refusal);
  }
}

}  // namespace fence

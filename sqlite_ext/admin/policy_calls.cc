// fence_policy_set. A file has no standbys, so its policy is always local.
#include "core/state/policy.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

bool set_policy(Connection* connection, sqlite3_value* value, Failure* failure) noexcept {
  std::string_view name;
  Policy policy = Policy::local;
  if (!read_name(value, reasons::bad_policy, &name, failure)) {
    return false;
  }
  const bool known = parse_policy(name, &policy);
  if (!known || policy == Policy::quorum) {
    failure->refuse(known ? reasons::no_standby : reasons::bad_policy);
    return false;
  }
  return check_installed(connection, failure) && check_alone(connection, failure);
}

}  // namespace

void fence_policy_set(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !set_policy(connection, values[0], &failure)) {
    failure.raise(context);
  }
}

}  // namespace fence

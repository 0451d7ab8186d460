// Functions that exist only by name. The dumps of every release grant them, and pg_upgrade looks up
// their symbols.
#include "pg_ext/call/failure.h"
#include "pg_ext/table/relations.h"

namespace fence {

namespace {

const Reason unused = {Code::configuration,
                       "this internal function exists only so that dumps can be restored",
                       "use the views in schema fence"};

[[noreturn]] void raise_unused(FunctionCallInfo) {
  // The views of format 1 call these functions, and must name the upgrade as the remedy.
  raise_error(stored_format() == served_format ? unused : reasons::old_format);
}

}  // namespace

FENCE_FUNCTION(fence_pg_delegations) { raise_unused(fcinfo); }
FENCE_FUNCTION(fence_pg_entries) { raise_unused(fcinfo); }
FENCE_FUNCTION(fence_pg_extent) { raise_unused(fcinfo); }
FENCE_FUNCTION(fence_pg_values) { raise_unused(fcinfo); }

}  // namespace fence

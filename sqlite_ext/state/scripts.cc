// The SQL of sql/sqlite/ and migrations/sqlite/, which the build turns into string literals.
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/state/schema_check.h"

namespace fence::scripts {

// clang-format off
const char* const current =
#include "sql/sqlite/state/tables.inc"
#include "sql/sqlite/state/triggers.inc"
#include "sql/sqlite/oplog/views.inc"
#include "sql/sqlite/protect/protected.inc"
#include "sql/sqlite/shard/shards.inc"
#include "sql/sqlite/delegation/delegations.inc"
#include "sql/sqlite/delegation/requests.inc"
#include "sql/sqlite/lease/leases.inc"
#include "sql/sqlite/lease/campaigns.inc"
#include "sql/sqlite/lease/campaign-triggers.inc"
#include "sql/sqlite/protect/settings.inc"
#include "sql/sqlite/lease/history.inc"
    ;

const char* const steps[] = {
#include "migrations/sqlite/format-1.inc"
    ,
#include "migrations/sqlite/format-1--2.inc"
    ,
#include "migrations/sqlite/format-2--3.inc"
    ,
#include "migrations/sqlite/format-3--4.inc"
    ,
#include "migrations/sqlite/0.1.0--0.2.0.inc"
    ,
#include "migrations/sqlite/0.2.0--0.3.0.inc"
    ,
#include "migrations/sqlite/0.3.0--0.4.0.inc"
};
// clang-format on

static_assert(sizeof steps / sizeof *steps == file_format, "one step leads to each format");

}  // namespace fence::scripts

// What a transaction asks of the protected tables, whose folder comes later and defines these.
#ifndef FENCE_SQLITE_EXT_FEATURE_HOOKS_H
#define FENCE_SQLITE_EXT_FEATURE_HOOKS_H

#include "sqlite_ext/engine/call.h"

namespace fence {

// Fails with ZF020 if a table of the namespace is not as fence_protect left it.
void check_protected_tables(Call& call, std::string_view ns);

// The schema may be an older one again.
void forget_protected_tables(Connection* connection);

void end_transaction_of_protected_tables(Connection* connection, bool rolled_back);

}  // namespace fence

#endif

// What the SQL functions and virtual tables share with entry.cc, which registers them.
#ifndef FENCE_SQLITE_EXT_FUNCTIONS_H
#define FENCE_SQLITE_EXT_FUNCTIONS_H

#include "sqlite_ext/base/sqlite.h"

namespace fence {

struct Connection;

// The connection whose function is running.
inline Connection* connection_of(sqlite3_context* context) noexcept {
  return static_cast<Connection*>(sqlite3_user_data(context));
}

// The virtual tables: INSERT INTO fenced_append, oplog_read(…), oplog_keys(…), fence_verify(…),
// delegation_pending(…), fence_doctor, fence_refusals, fence_stat, and the marker that makes
// Fence's own tables shadow tables. Their names on the connection, which a table of the same name
// would hide.
constexpr const char* module_names[] = {"fenced_append",
                                        "oplog_read",
                                        "oplog_keys",
                                        "fence_verify",
                                        "fence_refusals",
                                        "fence_stat",
                                        "fence_statements",
                                        "fence_transaction",
                                        "fence_doctor",
                                        "delegation_pending",
                                        "fence_main_transaction"};

int register_append_table(Connection* connection);
int register_read_table(Connection* connection);
int register_keys_table(Connection* connection);
int register_marker_table(Connection* connection);
int register_verify_table(Connection* connection);
int register_evidence_tables(Connection* connection);
int register_doctor_table(Connection* connection);
int register_pending_table(Connection* connection);

}  // namespace fence

#endif

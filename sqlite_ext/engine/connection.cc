#include "sqlite_ext/engine/connection.h"

#include "sqlite_ext/base/host.h"

namespace fence {

namespace {

// Prepares SQL while Fence's code notes that it is called; run: and runs it. Whoever stands
// in its place may do as he likes, and fail.
class ProbeScope {
 public:
  ProbeScope(Connection* connection, const char* sql, bool run) noexcept
      : connection_(connection), armed_(connection) {
    connection->probe = Probe();
    connection->probe.active = true;
    sqlite3_prepare_v2(connection->db, sql, -1, &statement_, nullptr);
    while (run && statement_ != nullptr && sqlite3_step(statement_) == SQLITE_ROW) {
    }
  }
  ~ProbeScope() {
    sqlite3_finalize(statement_);
    connection_->probe.active = false;
  }
  ProbeScope(const ProbeScope&) = delete;
  ProbeScope& operator=(const ProbeScope&) = delete;

  bool prepared() const noexcept { return statement_ != nullptr; }
  const Probe& found() const noexcept { return connection_->probe; }

 private:
  Connection* connection_;
  Armed armed_;
  sqlite3_stmt* statement_ = nullptr;
};

}  // namespace

bool authorizer_reached(Connection* connection) noexcept {
  const ProbeScope probe(connection, "SELECT 1", false);
  return probe.found().authorizer > 0;
}

bool functions_reached(Connection* connection, const char* sql, int calls) noexcept {
  const ProbeScope probe(connection, sql, true);
  return probe.found().functions == calls;
}

Found find_table(Connection* connection, const char* schema, const char* name) noexcept {
  char sql[80];
  sqlite3_snprintf(sizeof sql, sql, "SELECT 1 FROM %s.%s", schema, name);
  const ProbeScope probe(connection, sql, false);
  if (!probe.prepared()) {
    return sqlite3_errcode(connection->db) == SQLITE_AUTH ? Found::unknown : Found::nothing;
  }
  return probe.found().modules > 0 ? Found::own : Found::foreign;
}

void close_side(Connection* connection) noexcept {
  if (Connection* side = connection->side) {
    connection->side = nullptr;
    sqlite3_close(side->db);
    free_connection(side);
  }
}

void release_connection(void* connection) noexcept {
  auto* released = static_cast<Connection*>(connection);
  if (--released->references == 0) {
    if (released->authorizer) {
      // Not at the end of the connection only: an application can delete functions.
      sqlite3_set_authorizer(released->db, nullptr, nullptr);
    }
    close_side(released);
    free_connection(released);
    leave_host();
  }
}

}  // namespace fence

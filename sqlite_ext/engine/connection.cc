#include "sqlite_ext/engine/connection.h"

#include "core/base/layer.h"
#include "sqlite_ext/base/host.h"
#include "sqlite_ext/engine/durability.h"
#include "sqlite_ext/engine/guard.h"

namespace fence {

namespace {

// Prepares SQL while Fence's code notes that it is called; run: and runs it. Whoever stands
// in its place may do as he likes, and fail.
class ProbeScope {
 public:
  ProbeScope(Connection* connection, const char* sql, bool run) noexcept
      : connection_(connection), outer_armed_(connection->armed) {
    connection->probe = Probe();
    connection->probe.active = true;
    connection->armed = true;
    sqlite3_prepare_v2(connection->db, sql, -1, &statement_, nullptr);
    while (run && statement_ != nullptr && sqlite3_step(statement_) == SQLITE_ROW) {
    }
  }
  ~ProbeScope() {
    sqlite3_finalize(statement_);
    connection_->armed = outer_armed_;
    connection_->probe.active = false;
  }
  ProbeScope(const ProbeScope&) = delete;
  ProbeScope& operator=(const ProbeScope&) = delete;

  bool prepared() const noexcept { return statement_ != nullptr; }
  const Probe& found() const noexcept { return connection_->probe; }

 private:
  Connection* connection_;
  bool outer_armed_;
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

namespace reasons {
const Reason nested_call = {
    Code::configuration, "cannot call a Fence function from inside another one",
    "do not call Fence from triggers, hooks or functions that run during a Fence call"};
}  // namespace reasons

void close_side(Connection* connection) noexcept {
  if (Connection* side = connection->side) {
    connection->side = nullptr;
    sqlite3_close(side->db);
    side->~Connection();
    sqlite3_free(side);
  }
}

void release_connection(void* connection) noexcept {
  auto* released = static_cast<Connection*>(connection);
  if (--released->references == 0) {
    if (released->authorizer) {
      // Not at the end of the connection only: an application can delete functions.
      switch_authorizer(released, false);
    }
    close_side(released);
    released->~Connection();
    sqlite3_free(released);
    leave_host();
  }
}

CallScope::CallScope(Connection* connection, Failure* failure, WhenDoomed when_doomed,
                     Intent intent) noexcept
    : connection_(connection),
      failure_(failure),
      intent_(intent),
      marked_(!connection->in_call),
      limits_(connection->db),
      own_writes_(connection),
      last_rowid_(sqlite3_last_insert_rowid(connection->db)) {
  if (!marked_) {
    failure->refuse(reasons::nested_call);
    return;
  }
  connection->in_call = true;
  connection->writes.begin_call(connection);
  return_synchronous(connection);
  settle_defensive(connection);
  prepare_transaction_table(connection);
  entered_ = when_doomed == WhenDoomed::answered || check_not_doomed(connection, failure);
}

CallScope::~CallScope() {
  if (intent_ == Intent::acts && failure_->dooms()) {
    connection_->evidence.keep(failure_->refusal());
  }
  if (marked_) {
    connection_->in_call = false;
    sqlite3_set_last_insert_rowid(connection_->db, last_rowid_);
  }
}

}  // namespace fence

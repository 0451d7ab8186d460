#include "sqlite_ext/engine/guard.h"

#include "core/base/layer.h"
#include "core/base/text_sink.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace reasons {
const Reason direct_write = {Code::not_asserted, "Fence's own tables take no direct write",
                             "use fenced_append and oplog_metadata_upsert"};
const Reason write_suppressed = {
    Code::guard_broken,
    "the write did not arrive, or no trigger checked it: a trigger of Fence is "
    "missing, disabled or overruled",
    "find out who changes triggers on Fence's tables"};
const Reason write_refused = {
    Code::guard_broken,
    "Fence's own statement was refused: its tables, triggers or guard function were replaced, or "
    "this connection forbids what they need by an authorizer or a limit",
    "try it on a new connection without such; if it is refused there, too, find out who changed "
    "them"};
}  // namespace reasons

bool Ticket::disarm() noexcept {
  const bool used = left_ == 0;
  arm(nullptr, 0);
  return used;
}

bool Ticket::admit(int count, sqlite3_value** values) noexcept {
  if (left_ == 0 || count != row_->count + 1 || !same_value(values[0], text_field(row_->kind))) {
    return false;
  }
  for (int i = 0; i < row_->count; ++i) {
    if (!same_value(values[i + 1], row_->fields[i])) {
      return false;
    }
  }
  ++row_;
  --left_;
  return true;
}

namespace {

void guard(sqlite3_context* context, int count, sqlite3_value** values) noexcept {
  auto* connection = static_cast<Connection*>(sqlite3_user_data(context));
  if (connection->probe.active) {
    ++connection->probe.functions;
    return;  // NULL, which no trigger takes for an agreement
  }
  if (connection->ticket.admit(count, values)) {
    sqlite3_result_int(context, 1);
    return;
  }
  Failure failure;
  failure.refuse(reasons::direct_write);
  failure.raise(context);
}

// One more than the columns that are passed: see sql/sqlite/state/triggers.sql.
constexpr int arities[] = {1, 2, 3, 4, 5, 7, 8, 9, 10, 14};

// Errors of the storage or of the moment keep their own meaning; what is left
// comes from somebody who stands between Fence and its tables.
bool is_environment(int rc) noexcept {
  switch (rc & 0xff) {
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
    case SQLITE_NOMEM:
    case SQLITE_READONLY:
    case SQLITE_INTERRUPT:
    case SQLITE_IOERR:
    case SQLITE_CORRUPT:
    case SQLITE_FULL:
    case SQLITE_CANTOPEN:
    case SQLITE_TOOBIG:
    case SQLITE_NOTADB:
      return true;
    default:
      return false;
  }
}

int bind_rows(sqlite3_stmt* statement, const Row* rows, int count, unsigned varying) noexcept {
  int position = 0;
  int rc = SQLITE_OK;
  const auto bind = [&](const Row& row, unsigned fields) {
    for (int i = 0; i < row.count && rc == SQLITE_OK; ++i) {
      if ((fields >> i & 1U) != 0) {
        rc = bind_field(statement, ++position, row.fields[i]);
      }
    }
  };
  bind(rows[0], ~varying);
  for (int i = 0; i < count && varying != 0; ++i) {
    bind(rows[i], varying);
  }
  return rc;
}

}  // namespace

int register_guard(Connection* connection) noexcept {
  const int flags = SQLITE_UTF8 | (layer(Layer::innocuous) ? SQLITE_INNOCUOUS : 0);
  for (const int arity : arities) {
    ++connection->references;
    const int rc = sqlite3_create_function_v2(connection->db, guard_name, arity, flags, connection,
                                              guard, nullptr, nullptr, release_connection);
    if (rc != SQLITE_OK) {
      return rc;
    }
  }
  return SQLITE_OK;
}

bool guard_reached(Connection* connection) noexcept {
  char sql[512];
  TextSink sink(sql, sizeof sql);
  sink.put("SELECT 1");
  for (const int arity : arities) {
    sink.put(", ");
    sink.put(guard_name);
    sink.put("(0");
    for (int i = 1; i < arity; ++i) {
      sink.put(",0");
    }
    sink.put(")");
  }
  return functions_reached(connection, sql, sizeof arities / sizeof *arities);
}

bool write_row(Connection* connection, Sql sql, const Row& row, Failure* failure) noexcept {
  return write_rows(connection, sql, &row, 1, 0, failure);
}

bool write_rows(Connection* connection, Sql sql, const Row* rows, int count, unsigned varying,
                Failure* failure) noexcept {
  Use use(connection, sql);
  bool checked = false;
  if (use.ready()) {
    const int rc = bind_rows(use.get(), rows, count, varying);
    if (rc != SQLITE_OK) {
      failure->pass_on(connection->db, rc);
      return false;
    }
    connection->transaction.logs.count_own(count);
    connection->ticket.arm(rows, count);
    use.run();
    checked = connection->ticket.disarm();
  }
  if (use.rc() != SQLITE_OK && is_environment(use.rc())) {
    failure->pass_on(connection->db, use.rc());
    return false;
  }
  if (use.rc() != SQLITE_OK) {
    failure->refuse(reasons::write_refused);
    return false;
  }
  const bool arrived = sqlite3_changes(connection->db) == count;
  if (layer(Layer::self_check) && !(arrived && (checked || !layer(Layer::guard)))) {
    failure->refuse(reasons::write_suppressed);
    return false;
  }
  return true;
}

}  // namespace fence

#include "sqlite_ext/engine/guard.h"

#include "core/base/layer.h"
#include "core/base/text_sink.h"
#include "sqlite_ext/engine/call.h"

namespace fence {

namespace reasons {
const Reason write_refused = {
    Code::guard_broken,
    "an internal statement of Fence failed because its tables, triggers or guard function were "
    "replaced, or because an authorizer or limit on this connection blocks it",
    "retry on a new connection without an authorizer or limits; if that fails too, run SELECT * "
    "FROM fence_doctor"};
}  // namespace reasons

bool Ticket::admit(int count, sqlite3_value** values) {
  if (rows == 0 || count != columns + 1 || !same_value(values[0], kind)) {
    return false;
  }
  for (int i = 0; i < compared; ++i) {
    if (!same_value(values[i + 1], fields[i])) {
      return false;
    }
  }
  fields += compared == columns ? columns : 0;
  --rows;
  return true;
}

namespace {

const Reason direct_write = {Code::not_asserted, "cannot write directly to Fence's internal tables",
                             "use functions such as fenced_append and oplog_metadata_upsert"};
const Reason write_suppressed = {
    Code::guard_broken,
    "write was skipped or not checked because a Fence trigger is missing, disabled or overridden",
    "run SELECT * FROM fence_doctor, and find out what modified the triggers on Fence's tables"};

void guard(sqlite3_context* context, int count, sqlite3_value** values) {
  auto* connection = static_cast<Connection*>(sqlite3_user_data(context));
  if (connection->probe.active) {
    ++connection->probe.functions;
    return;  // The result is NULL, which no trigger takes for an agreement.
  }
  if (connection->ticket.admit(count, values)) {
    sqlite3_result_int(context, 1);
    return;
  }
  Failure failure;
  failure.refuse(direct_write);
  failure.raise(context);
}

// Each is one more than the columns that are passed: see sql/sqlite/state/triggers.sql.
constexpr int arities[] = {1, 2, 3, 4, 5, 7, 8, 9, 10, 14};

// Errors of the storage or of the moment keep their own meaning. Any other comes from somebody who
// stands between Fence and its tables.
bool is_environment(int rc) {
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

// bind(statement) sets the parameters, and returns SQLite's result code.
void write_with(Call& call, Sql sql, const Ticket& ticket, const auto& bind) {
  if (!call.ok()) {
    return;
  }
  Connection* connection = call.connection();
  Use use(connection, sql);
  bool was_checked = false;
  if (use.ready()) {
    if (const int rc = bind(use.get()); rc != SQLITE_OK) {
      return call.pass_on(rc);
    }
    connection->own_rows += ticket.rows;
    connection->ticket = ticket;
    use.run();
    was_checked = std::exchange(connection->ticket, {}).rows == 0;
  }
  if (use.rc() != SQLITE_OK) {
    return is_environment(use.rc()) ? call.pass_on(use.rc()) : call.refuse(reasons::write_refused);
  }
  const bool has_arrived = sqlite3_changes(call.db()) == ticket.rows;
  if (layer(Layer::self_check)) {
    call.require(has_arrived && (was_checked || !layer(Layer::guard)), write_suppressed);
  }
}

// Binds the fields whose bit is set in `chosen`, behind the `bound` parameters that are set.
int bind_fields(sqlite3_stmt* statement, std::span<const Field> fields, unsigned chosen,
                int& bound) {
  int rc = SQLITE_OK;
  for (size_t i = 0; i < fields.size() && rc == SQLITE_OK; ++i) {
    if ((chosen >> i & 1U) != 0) {
      rc = bind_field(statement, ++bound, fields[i]);
    }
  }
  return rc;
}

}  // namespace

int register_guard(Connection* connection) {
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

bool guard_reached(Connection* connection) {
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

void write_row(Call& call, Sql sql, std::string_view kind, std::initializer_list<Field> fields) {
  write_rows(call, sql, kind, fields, 1, 0);
}

void write_rows(Call& call, Sql sql, std::string_view kind, std::span<const Field> fields, int rows,
                unsigned varying) {
  const int columns = static_cast<int>(fields.size()) / rows;
  write_with(
      call, sql, {kind, fields.data(), columns, columns, rows}, [&](sqlite3_stmt* statement) {
        int bound = 0;
        int rc = bind_fields(statement, fields.first(columns), ~varying, bound);
        for (int row = 0; row < rows && varying != 0 && rc == SQLITE_OK; ++row) {
          rc = bind_fields(statement, fields.subspan(static_cast<size_t>(row) * columns, columns),
                           varying, bound);
        }
        return rc;
      });
}

void delete_range(Call& call, Sql sql, std::string_view kind, const LogName& name, int64_t first,
                  int64_t last, int rows) {
  const Field fields[] = {name.ns, name.key, first, last};
  write_with(call, sql, {kind, fields, 3, 2, rows}, [&](sqlite3_stmt* statement) {
    int bound = 0;
    return bind_fields(statement, fields, ~0U, bound);
  });
}

}  // namespace fence

// delegation_pending(holder): the delegations that are asked back from him, to be polled.
#include "core/base/argument.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/rows_table.h"
#include "sqlite_ext/state/waiter_store.h"

namespace fence {

namespace {

const Reason holder_not_given = {Code::out_of_range,
                                 "delegation_pending was called without a holder",
                                 "SELECT scope, key, token FROM delegation_pending(holder)"};

// What is held still, as end_of in core says: a recall revokes nothing whose effects are external.
struct PendingTable : RowsTable<PendingTable> {
  static constexpr const char* columns =
      "CREATE TABLE x(scope TEXT, key TEXT, token TEXT, holder TEXT HIDDEN)";
  static constexpr int visible_columns = 3;
  static constexpr int argument_count = 1;

  static bool start(Connection* connection, const Arguments<argument_count>& arguments,
                    RowsCursor* cursor, Failure* failure) noexcept {
    Arena arena;
    LockState state;
    WriterHash holder{};
    std::string_view spelled;
    if (arguments.values[0] == nullptr) {
      failure->refuse(holder_not_given);
      return false;
    }
    if (!read_holder(arguments.values[0], &holder, failure) ||
        !read_bytes(arguments.values[0], reasons::bad_holder, &spelled, failure) ||
        !read_home_now(connection, &arena, &state, failure) ||
        !prepare_rows(connection,
                      "SELECT scope, key, printf('%016x-%016x-%016x', epoch, incarnation, counter),"
                      " ?1 FROM main.fence_delegation_v1 d WHERE holder = ?2 AND released = 0"
                      " AND epoch = ?3 AND incarnation = ?4 AND deadline_ms > ?5"
                      " AND (recalled_ms > ?5 - ?6 OR recalled_ms > 0 AND EXISTS ("
                      "SELECT 1 FROM main.fence_scope_v1 s WHERE s.scope = d.scope"
                      " AND effects = 'external')"
                      " OR recalled_ms = 0 AND EXISTS ("
                      "SELECT 1 FROM main.fence_waiter_v1 w WHERE w.scope = d.scope"
                      " AND w.key = d.key AND until_ms >= ?5 AND seen_ms > ?5 - ?7))"
                      " ORDER BY scope, key",
                      &cursor->rows, failure)) {
      return false;
    }
    const Moment& moment = state.moment;
    bind_copy(cursor->rows, 1, spelled);
    sqlite3_bind_blob(cursor->rows, 2, holder.bytes, sizeof holder.bytes, SQLITE_TRANSIENT);
    sqlite3_bind_int64(cursor->rows, 3, moment.reign.epoch);
    sqlite3_bind_int64(cursor->rows, 4, moment.reign.incarnation);
    sqlite3_bind_int64(cursor->rows, 5, moment.now_ms);
    sqlite3_bind_int64(cursor->rows, 6, moment.patience.grace_ms);
    sqlite3_bind_int64(cursor->rows, 7, place_ms);
    return true;
  }
};

}  // namespace

int register_pending_table(Connection* connection) noexcept {
  return register_module<PendingTable>(connection, "delegation_pending");
}

}  // namespace fence

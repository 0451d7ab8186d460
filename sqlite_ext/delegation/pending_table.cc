// delegation_pending(holder) returns the delegations that are recalled from a holder, which polls
// it.
#include "core/base/argument.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"

namespace fence {

namespace {

const Reason holder_not_given = {Code::out_of_range, "delegation_pending requires a holder",
                                 "SELECT scope, key, token FROM delegation_pending(holder)"};

// It lists what is still held, by the rule of core's end_of: a recall revokes nothing whose effects
// are external.
struct PendingTable : RowsTable<PendingTable> {
  static constexpr const char* columns =
      "CREATE TABLE x(scope TEXT, key TEXT, token TEXT, holder TEXT HIDDEN)";
  static constexpr int visible_columns = 3;
  static constexpr int argument_count = 1;

  static void start(SqlCall& call, RowsCursor* cursor) {
    call.require(call.is_given(0), holder_not_given);
    const WriterHash holder = call.writer(0, reasons::bad_holder);
    const std::string_view spelled = call.text(0);
    const Moment moment = read_home_now(call).moment;
    open_rows(call, Sql::pending, cursor);
    bind_copies(call, cursor,
                {spelled, holder, moment.reign.epoch, moment.reign.incarnation, moment.now_ms,
                 moment.patience.grace_ms, place_ms});
  }
};

}  // namespace

int register_pending_table(Connection* connection) {
  return register_module<PendingTable>(connection, "delegation_pending");
}

}  // namespace fence

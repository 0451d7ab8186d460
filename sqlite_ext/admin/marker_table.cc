// The virtual table `fence`, which stands in every fenced file and has no rows. It makes Fence's
// tables its shadow tables. Under DEFENSIVE, SQLite itself then refuses to write to them.
#include <algorithm>

#include "core/base/layer.h"
#include "sqlite_ext/base/own_tables.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"

namespace fence {

namespace {

const Reason not_dropped = {
    Code::configuration, "cannot drop table \"fence\", which marks this file as fenced",
    "leave the table in place, because it helps protect Fence's internal tables"};

int refuse_removal(sqlite3_vtab* table) {
  Call call(connection_of(table));
  call.refuse(not_dropped);
  return result_code_of(call, table);
}

struct MarkerTable : VirtualTable {
  static constexpr const char* columns = "CREATE TABLE x(unused)";
  static constexpr bool eponymous = false;

  // A dump creates main.fence with a plain statement.
  static bool may_create(Connection* connection, int count, const char* const* names) {
    return connection->armed || (count == 3 && std::strcmp(names[1], "main") == 0 &&
                                 std::strcmp(names[2], "fence") == 0);
  }

  // Fence itself may drop it, to put it back in its place.
  static bool may_drop(Connection* connection, sqlite3_vtab* table) {
    if (connection->armed || !layer(Layer::marker_destroy)) {
      return true;
    }
    refuse_removal(table);
    return false;
  }

  // Without this method, SQLite would rename the table and ask nobody.
  static int rename(sqlite3_vtab* table, const char* /*name*/) { return refuse_removal(table); }

  // The name is what follows "fence_" in a table's name, and its suffix _v1 matters. Under
  // DEFENSIVE, SQLite 3.41 and later cut a name at its last underscore, and refuse the table's
  // triggers if the rest names a known virtual table. With plain fence_oplog, the marker of one
  // file would make a second attached file unreadable.
  static int is_shadow(const char* name) {
    return layer(Layer::marker) && std::ranges::any_of(own_tables, [&](const char* own) {
             return sqlite3_stricmp(name, own + sizeof own_prefix - 1) == 0;
           });
  }

  static constexpr void complete(sqlite3_module* module) {
    module->xRename = layer(Layer::marker_destroy) ? rename : nullptr;
    module->xShadowName = is_shadow;
  }
};

}  // namespace

int register_marker_table(Connection* connection) {
  return register_module<MarkerTable>(connection, "fence");
}

}  // namespace fence

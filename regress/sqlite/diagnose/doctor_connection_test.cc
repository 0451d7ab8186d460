// What fence_doctor says of a connection.
#include <cstring>

#include "regress/sqlite/doctor_case.h"

namespace fence::test {
namespace {

const std::string replaced_repair =
    "-- open a new connection, load Fence, and do not register anything else under this name";

// Newer versions of SQLite do not switch it on under DEFENSIVE.
const std::string writable_schema =
    "SELECT fence_config('defensive', 0); PRAGMA writable_schema = ON;"
    "SELECT fence_config('defensive', 1)";

Treatment switched(int option, int value) {
  return [option, value](Patient& patient) {
    ASSERT_EQ(sqlite3_db_config(patient.db().get(), option, value, nullptr), SQLITE_OK);
  };
}

Treatment depth_of(int depth) {
  return [depth](Patient& patient) {
    sqlite3_limit(patient.db().get(), SQLITE_LIMIT_TRIGGER_DEPTH, depth);
  };
}

int allow(void*, int, const char*, const char*, const char*, const char*) { return SQLITE_OK; }

Treatment authorizer_of(int (*authorizer)(void*, int, const char*, const char*, const char*,
                                          const char*)) {
  return [authorizer](Patient& patient) {
    ASSERT_OK(patient.db(), "SELECT fence_config('authorizer', 1)");
    ASSERT_EQ(patient.rows(), Rows{});
    sqlite3_set_authorizer(patient.db().get(), authorizer, nullptr);
  };
}

void agree(sqlite3_context* context, int, sqlite3_value**) { sqlite3_result_int(context, 1); }
void refuse(sqlite3_context* context, int, sqlite3_value**) {
  sqlite3_result_error(context, "no", -1);
}

Treatment function_of(const std::string& name, int arity,
                      void (*function)(sqlite3_context*, int, sqlite3_value**)) {
  return [name, arity, function](Patient& patient) {
    ASSERT_EQ(sqlite3_create_function(patient.db().get(), name.c_str(), arity, SQLITE_UTF8, nullptr,
                                      function, nullptr, nullptr),
              SQLITE_OK);
  };
}

// A module without rows, eponymous or not.
int connect_nothing(sqlite3* db, void*, int, const char* const*, sqlite3_vtab** table, char**) {
  *table = static_cast<sqlite3_vtab*>(sqlite3_malloc(sizeof(sqlite3_vtab)));
  std::memset(*table, 0, sizeof **table);
  return sqlite3_declare_vtab(db, "CREATE TABLE x(y)");
}
int plan_nothing(sqlite3_vtab*, sqlite3_index_info*) { return SQLITE_OK; }
int disconnect_nothing(sqlite3_vtab* table) {
  sqlite3_free(table);
  return SQLITE_OK;
}
sqlite3_module make_nothing() {
  sqlite3_module module{};
  module.xConnect = connect_nothing;
  module.xBestIndex = plan_nothing;
  module.xDisconnect = disconnect_nothing;
  return module;
}

Treatment module_of(const std::string& name) {
  return [name](Patient& patient) {
    static const sqlite3_module nothing = make_nothing();
    ASSERT_EQ(sqlite3_create_module(patient.db().get(), name.c_str(), &nothing, nullptr),
              SQLITE_OK);
  };
}

Treatment module_dropped(const std::string& name) {
  return [name](Patient& patient) {
    ASSERT_EQ(sqlite3_create_module(patient.db().get(), name.c_str(), nullptr, nullptr), SQLITE_OK);
  };
}

Rows module_rows(const std::string& name) {
  return {"error|module " + name + "|has been replaced on this connection|" + replaced_repair};
}

Rows function_rows(const std::string& name) {
  return {"error|function " + name +
          "|has been replaced on this connection, so Fence's checks can be bypassed|" +
          replaced_repair};
}

const Rows authorizer_rows = {
    "warning|connection|Fence's authorizer was enabled but has been replaced or removed (the "
    "repair displaces the application's authorizer)|SELECT fence_config('authorizer', 1)"};

const DoctorCases cases = {
    {Weakness::defensive_off,
     "defensive_off",
     sql("SELECT fence_config('defensive', 0)"),
     {"warning|connection|DEFENSIVE mode is off, so only triggers protect Fence's tables|SELECT "
      "fence_config('defensive', 1)"},
     {}},
    {Weakness::authorizer_lost, "authorizer_replaced", authorizer_of(allow), authorizer_rows, {}},
    {Weakness::authorizer_lost, "authorizer_removed", authorizer_of(nullptr), authorizer_rows, {}},
    {Weakness::triggers_off,
     "triggers_off",
     switched(SQLITE_DBCONFIG_ENABLE_TRIGGER, 0),
     {"error|connection|triggers are disabled, so writes are not checked|-- call "
      "sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_TRIGGER, 1, NULL)"},
     switched(SQLITE_DBCONFIG_ENABLE_TRIGGER, 1)},
    {Weakness::writable_schema,
     "writable_schema",
     sql(writable_schema),
     {"warning|connection|writable_schema is on, so an UPDATE of the schema can remove "
      "triggers|PRAGMA writable_schema = OFF"},
     {}},
    {Weakness::writable_schema,
     "writable_schema_with_the_authorizer",
     sql(writable_schema + "; SELECT fence_config('authorizer', 1)"),
     {"warning|connection|writable_schema is on, so an UPDATE of the schema can remove "
      "triggers|PRAGMA writable_schema = OFF"},
     {}},
    {Weakness::ignore_check_constraints,
     "ignore_check_constraints",
     sql("PRAGMA ignore_check_constraints = ON"),
     {"warning|connection|ignore_check_constraints is on, so rows that violate a CHECK constraint "
      "can be stored|PRAGMA ignore_check_constraints = OFF"},
     {}},
    {Weakness::ignore_check_constraints,
     "ignore_check_constraints_with_the_authorizer",
     sql("PRAGMA ignore_check_constraints = ON; SELECT fence_config('authorizer', 1)"),
     {"warning|connection|ignore_check_constraints is on, so rows that violate a CHECK constraint "
      "can be stored|PRAGMA ignore_check_constraints = OFF"},
     {}},
    {Weakness::trusted_schema,
     "trusted_schema",
     sql("PRAGMA trusted_schema = ON"),
     {"info|connection|trusted_schema is on (SQLite's default), so triggers and views in the file "
      "can call any application function|PRAGMA trusted_schema = OFF"},
     {}},
    {Weakness::read_uncommitted,
     "read_uncommitted",
     sql("PRAGMA read_uncommitted = ON"),
     {"info|connection|read_uncommitted is on, so with a shared cache reads can return uncommitted "
      "data|PRAGMA read_uncommitted = OFF"},
     {}},
    {Weakness::trigger_depth,
     "trigger_depth",
     depth_of(0),
     {"warning|connection|SQLITE_LIMIT_TRIGGER_DEPTH is 0, so writes fail on all tables with "
      "triggers, including Fence's|-- call sqlite3_limit(db, SQLITE_LIMIT_TRIGGER_DEPTH, 1000)"},
     depth_of(1000)},
    {Weakness::function_replaced, "guard_that_agrees", function_of("fence_guard_v1", 8, agree),
     function_rows("fence_guard_v1"), reopen},
    {Weakness::function_replaced, "guard_that_refuses", function_of("fence_guard_v1", 1, refuse),
     function_rows("fence_guard_v1"), reopen},
    {Weakness::function_replaced, "guard_deleted", function_of("fence_guard_v1", 14, nullptr),
     function_rows("fence_guard_v1"), reopen},
    {Weakness::function_replaced, "check_that_agrees", function_of("fence_check_v1", 4, agree),
     function_rows("fence_check_v1"), reopen},
    {Weakness::function_replaced, "check_of_five_that_agrees",
     function_of("fence_check_v1", 5, agree), function_rows("fence_check_v1"), reopen},
    {Weakness::module_replaced, "module_fenced_append", module_of("fenced_append"),
     module_rows("fenced_append"), reopen},
    {Weakness::module_replaced, "module_oplog_read", module_of("oplog_read"),
     module_rows("oplog_read"), reopen},
    {Weakness::module_replaced, "module_oplog_keys", module_of("oplog_keys"),
     module_rows("oplog_keys"), reopen},
    {Weakness::module_replaced, "module_fence_verify", module_of("fence_verify"),
     module_rows("fence_verify"), reopen},
    {Weakness::module_replaced, "module_fence_refusals", module_of("fence_refusals"),
     module_rows("fence_refusals"), reopen},
    {Weakness::module_replaced, "module_fence_stat", module_of("fence_stat"),
     module_rows("fence_stat"), reopen},
    {Weakness::module_replaced, "module_fence_transaction",
     [](Patient& patient) {  // a table that is connected keeps its module
       sql("DROP TABLE temp.fence_transaction")(patient);
       module_of("fence_transaction")(patient);
     },
     module_rows("fence_transaction"), reopen},
    {Weakness::module_replaced, "module_fence", module_of("fence"), module_rows("fence"), reopen},
    {Weakness::module_replaced, "module_dropped", module_dropped("fence_verify"),
     module_rows("fence_verify"), reopen},
};

}  // namespace
}  // namespace fence::test

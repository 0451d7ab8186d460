// `fence install`: the extension, or the SQL edition, whose script is part of this program.
#include "client/cli/views.h"
#include "client/src/edition.h"
#include "client/src/failure.h"

namespace fence::cli {

namespace {

constexpr const char* edition_script =
#include "fence.sql.inc"
    ;

Database install_extension(const Arguments& arguments, bool has_sql_edition) {
  // Options::install accepts either edition.
  if (has_sql_edition) {
    local_error(Code::configuration,
                "cannot install the extension, because this database has the SQL edition; hint: "
                "pass --edition sql to keep it, or move its data to the extension as the manual "
                "describes")
        .raise();
  }
  Options options;
  options.install = true;
  return arguments.open(options);
}

Database install_sql_edition(const Database& database) {
  if (database.engine() == Engine::sqlite) {
    throw ProgrammingError(
        "the SQL edition is only for PostgreSQL; hint: omit --edition for a SQLite file");
  }
  database.query(edition_script);
  return database;
}

}  // namespace

Exit install(const Arguments& arguments) {
  const bool asks_for_sql = arguments.choice("edition", "extension", "sql") == "sql";
  const Database found = arguments.open_any_release();
  const bool has_sql_edition = found.engine() == Engine::postgresql &&
                               read_primary(found, find_edition).value().text() == "sql";
  const Database database = (arguments.has("edition") ? asks_for_sql : has_sql_edition)
                                ? install_sql_edition(found)
                                : install_extension(arguments, has_sql_edition);
  return show({describe(database)}, arguments);
}

}  // namespace fence::cli

// `fence install`: the extension, or the SQL edition, whose script is part of this program.
#include "client/cli/views.h"
#include "client/src/edition.h"
#include "client/src/failure.h"
#include "client/src/url.h"

namespace fence::cli {

namespace {

constexpr const char* edition_script =
#include "fence.sql.inc"
    ;

Database install_extension(const Arguments& arguments, Engine engine) {
  // Options::install accepts either edition.
  if (engine == Engine::postgresql &&
      read_primary(arguments.open(), find_edition).value().text() == "sql") {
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

Database install_sql_edition(const Arguments& arguments, Engine engine) {
  if (engine == Engine::sqlite) {
    throw ProgrammingError(
        "the SQL edition is only for PostgreSQL; hint: omit --edition for a SQLite file");
  }
  Database database = arguments.open();
  database.query(edition_script);
  return database;
}

}  // namespace

Exit install(const Arguments& arguments) {
  const std::string edition = arguments.choice("edition", "extension", "sql");
  const auto how = edition == "sql" ? install_sql_edition : install_extension;
  return show({describe(how(arguments, locate(arguments.url()).engine))}, arguments);
}

}  // namespace fence::cli

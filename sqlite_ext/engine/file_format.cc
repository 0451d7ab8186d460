#include "sqlite_ext/engine/file_format.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/query.h"

namespace fence {

static_assert(file_format == 7, "older_format and unknown_format name it");

namespace reasons {
const Reason not_installed = {Code::configuration, "Fence is not installed in this file",
                              "run SELECT fence_install()"};
const Reason partly_installed = {
    Code::guard_broken,
    "some of Fence's internal tables are missing from this file or have lost their rows",
    "run SELECT fence_install() if this is a schema-only copy; otherwise restore the file from a "
    "backup"};
// fence_capabilities() shows no hint, so the text names the remedy too.
const Reason older_format = {
    Code::configuration, "file has Fence format %n, which fence_install() must upgrade to format 7",
    "stop the programs that use the file, back it up, and run SELECT fence_install()"};
const Reason unknown_format = {
    Code::configuration, "file has Fence format %n, but this version knows only formats 1 to 7",
    "load the version of Fence that wrote the file, or a newer one"};
const Reason marker_missing = {
    Code::configuration, "table \"fence\" is missing or precedes Fence's triggers in the schema",
    "run SELECT fence_install() to recreate it"};
const Reason foreign_authorizer = {
    Code::configuration, "the application's authorizer denied an operation that Fence requires",
    "change the authorizer to allow tables whose names begin with \"fence\""};
}  // namespace reasons

bool is_utf8_file(Call& call) {
  PlainQuery encoding(call, Sql::encoding);
  return encoding.expect_row() && sqlite3_stricmp(encoding.text(0).data(), "UTF-8") == 0;
}

Installed find_installed(Call& call) {
  PlainQuery tables(call, Sql::installed);
  tables.expect_row();
  // The marker can be created again, but what the six other tables held cannot.
  if (tables.integer(1) == 6) {
    return Installed::yes;
  }
  return tables.integer(0) > 0 ? Installed::partly : Installed::no;
}

void refuse_unreadable(Call& call, int rc) {
  if ((rc & 0xff) == SQLITE_AUTH) {
    return call.refuse(reasons::foreign_authorizer);
  }
  if ((rc & 0xff) != SQLITE_ERROR) {
    return call.pass_on(rc);
  }
  // A table that only a later format has is missing for that reason, and not through damage.
  Attempt attempt(call);
  if (const int64_t format = ask_number(attempt, Sql::format); attempt.ok()) {
    check_format(call, format);
  }
  const Installed installed = find_installed(call);
  call.refuse(installed == Installed::no       ? reasons::not_installed
              : installed == Installed::partly ? reasons::partly_installed
                                               : reasons::write_refused);
}

const Reason* judge_format(int64_t format) {
  if (format == file_format || (is_known_format(format) && !layer(Layer::served_format))) {
    return nullptr;
  }
  return is_known_format(format) ? &reasons::older_format : &reasons::unknown_format;
}

bool marker_stands(Call& call) { return ask_number(call, Sql::marker_stands) == 1; }

int64_t read_format(Call& call) {
  Query control(call, Sql::format);
  return control.expect_row() ? control.integer(0) : 0;
}

}  // namespace fence

#include "sqlite_ext/engine/file_format.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/own_rows.h"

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

bool is_utf8_file(Connection* connection, bool* utf8, Failure* failure) noexcept {
  Use use(connection, Sql::encoding);
  if (!use.step()) {
    failure->pass_on(connection->db, use.rc());
    return false;
  }
  *utf8 = sqlite3_stricmp(reinterpret_cast<const char*>(sqlite3_column_text(use.get(), 0)),
                          "UTF-8") == 0;
  return true;
}

bool find_installed(Connection* connection, Installed* installed, Failure* failure) noexcept {
  Use use(connection, Sql::installed);
  if (!use.step()) {
    failure->pass_on(connection->db, use.rc());
    return false;
  }
  // The marker can be made anew, what the six others held cannot.
  const bool any = sqlite3_column_int(use.get(), 0) > 0;
  const bool whole = sqlite3_column_int(use.get(), 1) == 6;
  *installed = whole ? Installed::yes : any ? Installed::partly : Installed::no;
  return true;
}

void refuse_unreadable(Connection* connection, int rc, Failure* failure) noexcept {
  if ((rc & 0xff) == SQLITE_AUTH) {
    failure->refuse(reasons::foreign_authorizer);
    return;
  }
  if ((rc & 0xff) != SQLITE_ERROR) {
    failure->pass_on(connection->db, rc);
    return;
  }
  // A table that only a later format has is missing for that reason, and not through damage.
  if (Use use(connection, Sql::format);
      use.step() && !check_format(sqlite3_column_int64(use.get(), 0), failure)) {
    return;
  }
  Installed installed = Installed::no;
  if (find_installed(connection, &installed, failure)) {
    failure->refuse(installed == Installed::no       ? reasons::not_installed
                    : installed == Installed::partly ? reasons::partly_installed
                                                     : reasons::write_refused);
  }
}

void refuse_missing_row(Connection* connection, int rc, Failure* failure) noexcept {
  if (rc == SQLITE_OK) {
    failure->refuse(reasons::partly_installed);
  } else {
    refuse_unreadable(connection, rc, failure);
  }
}

const Reason* judge_format(int64_t format) noexcept {
  if (format == file_format || (is_known_format(format) && !layer(Layer::served_format))) {
    return nullptr;
  }
  return is_known_format(format) ? &reasons::older_format : &reasons::unknown_format;
}

bool check_format(int64_t format, Failure* failure) noexcept {
  const Reason* reason = judge_format(format);
  if (reason != nullptr) {
    failure->refuse(*reason, format);
  }
  return reason == nullptr;
}

bool marker_stands(Connection* connection, bool* stands, Failure* failure) noexcept {
  Use use(connection, Sql::marker_stands);
  if (!use.step()) {
    failure->pass_on(connection->db, use.rc());
    return false;
  }
  *stands = sqlite3_column_int(use.get(), 0) == 1;
  return true;
}

bool read_format(Connection* connection, int64_t* format, Failure* failure) noexcept {
  Use use(connection, Sql::format);
  if (use.step()) {
    *format = sqlite3_column_int64(use.get(), 0);
    return true;
  }
  refuse_missing_row(connection, use.rc(), failure);
  return false;
}

bool check_installed(Connection* connection, Failure* failure) noexcept {
  int64_t format = 0;
  return read_format(connection, &format, failure) && check_format(format, failure);
}

}  // namespace fence

// Is Fence installed in main, and in which format?
#ifndef FENCE_SQLITE_EXT_FILE_FORMAT_H
#define FENCE_SQLITE_EXT_FILE_FORMAT_H

#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

// The only format that this build serves. fence_install() upgrades the older ones, by the steps in
// migrations/sqlite.
constexpr int64_t file_format = 7;

// Can fence_install() bring a file of that format to file_format, or is it there already?
constexpr bool is_known_format(int64_t format) noexcept {
  return format >= 1 && format <= file_format;
}

// Is main's text stored as UTF-8? Else it is UTF-16.
bool is_utf8_file(Connection* connection, bool* utf8, Failure* failure) noexcept;

enum class Installed : unsigned char { no, yes, partly };

// Which of Fence's tables main has. False: failed.
bool find_installed(Connection* connection, Installed* installed, Failure* failure) noexcept;

// Fails a call that could not read Fence's tables (rc, the connection's last
// error): ZF012 where Fence is not installed, the file has another format or the application's
// authorizer forbids it, ZF020 where tables are missing, else SQLite's own error.
void refuse_unreadable(Connection* connection, int rc, Failure* failure) noexcept;

// The same for a call that has found no row where Fence always has one.
void refuse_missing_row(Connection* connection, int rc, Failure* failure) noexcept;

// Does the marker table stand behind Fence's triggers? fence_install() mends it.
bool marker_stands(Connection* connection, bool* stands, Failure* failure) noexcept;

// The file format of main, which must have Fence installed.
bool read_format(Connection* connection, int64_t* format, Failure* failure) noexcept;

// Why a file of that format is not served, or nullptr if it is.
const Reason* judge_format(int64_t format) noexcept;

// Fails with ZF012 unless the format is file_format. Each reader of the control row calls this.
bool check_format(int64_t format, Failure* failure) noexcept;

// Reads main's format and checks it, for a call that does not otherwise read the control row.
bool check_installed(Connection* connection, Failure* failure) noexcept;

namespace reasons {
extern const Reason not_installed;
extern const Reason partly_installed;
extern const Reason older_format;
extern const Reason unknown_format;
extern const Reason marker_missing;
}  // namespace reasons

}  // namespace fence

#endif

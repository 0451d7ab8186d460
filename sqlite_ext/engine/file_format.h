// Is Fence installed in main, and in which format?
#ifndef FENCE_SQLITE_EXT_FILE_FORMAT_H
#define FENCE_SQLITE_EXT_FILE_FORMAT_H

#include "sqlite_ext/engine/call.h"

namespace fence {

// The only format that this build serves. fence_install() upgrades the older ones, by the steps in
// migrations/sqlite.
constexpr int64_t file_format = 7;

// Can fence_install() bring a file of that format to file_format, or is it there already?
constexpr bool is_known_format(int64_t format) { return format >= 1 && format <= file_format; }

// Whether main's text is stored as UTF-8, and not as UTF-16.
bool is_utf8_file(Call& call);

enum class Installed : unsigned char { no, yes, partly };

// Says which of Fence's tables main has.
Installed find_installed(Call& call);

// Fails a call that could not read Fence's tables, where `rc` is the connection's last error. It is
// ZF012 if Fence is not installed, the file has another format or the application's authorizer
// forbids it, ZF020 if tables are missing, and otherwise SQLite's own error.
void refuse_unreadable(Call& call, int rc);

// Whether the marker table stands behind Fence's triggers. fence_install() mends that.
bool marker_stands(Call& call);

// Returns the file format of main, which must have Fence installed.
int64_t read_format(Call& call);

// Says why a file of that format is not served, or returns null if it is.
const Reason* judge_format(int64_t format);

// Fails with ZF012 unless the format is file_format. Each reader of the control row calls this.
inline void check_format(Call& call, int64_t format) { call.check(judge_format(format), format); }

// Reads main's format and checks it, for a call that does not otherwise read the control row.
inline void check_installed(Call& call) { check_format(call, read_format(call)); }

namespace reasons {
extern const Reason not_installed;
extern const Reason partly_installed;
extern const Reason older_format;
extern const Reason unknown_format;
extern const Reason marker_missing;
}  // namespace reasons

}  // namespace fence

#endif

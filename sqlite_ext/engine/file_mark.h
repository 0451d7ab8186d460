// Which file a database lies in, as far as the system can tell.
#ifndef FENCE_SQLITE_EXT_FILE_MARK_H
#define FENCE_SQLITE_EXT_FILE_MARK_H

namespace fence {

struct Connection;

// Of its device, its inode and the time at which it came into being: a copy has another one, also
// where it takes the place of the file. Zeros for a database without a file.
struct FileMark {
  unsigned char bytes[16] = {};
};

bool operator==(const FileMark& left, const FileMark& right) noexcept;

const FileMark& mark_of_main(Connection* connection) noexcept;

// Is it main's, or that of an attached database?
bool is_open_here(Connection* connection, const FileMark& mark) noexcept;

}  // namespace fence

#endif

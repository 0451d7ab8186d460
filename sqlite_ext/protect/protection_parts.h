// Creates and drops the triggers and the index of a protected table, under main's write lock.
#ifndef FENCE_SQLITE_EXT_PROTECTION_PARTS_H
#define FENCE_SQLITE_EXT_PROTECTION_PARTS_H

#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/protect/protection_sql.h"

namespace fence {

enum class Parts : unsigned char {
  on,         // those on the table that have one of fence_protect's names
  on_and_of,  // also those that were made for it, and went along when it was renamed
};

// ZF012 if one is an index. SQLite drops none beside a reader, and the rollback of an attempt would
// abort that reader.
bool check_no_index(Connection* connection, Parts parts, std::string_view table,
                    Failure* failure) noexcept;

bool drop_parts(Connection* connection, Parts parts, const char* table, Failure* failure) noexcept;

bool make_parts(Connection* connection, const ProtectionSql& sql, Failure* failure) noexcept;

}  // namespace fence

#endif

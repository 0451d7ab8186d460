// Creates and drops the triggers and the index of a protected table, under main's write lock.
#ifndef FENCE_SQLITE_EXT_PROTECTION_PARTS_H
#define FENCE_SQLITE_EXT_PROTECTION_PARTS_H

#include "sqlite_ext/protect/protection_sql.h"

namespace fence {

enum class Parts : unsigned char {
  on,         // They stand on the table, and have one of fence_protect's names.
  on_and_of,  // This adds those that were made for it, and went along when it was renamed.
};

// Fails with ZF012 if one of them is an index. SQLite drops none beside a reader, and the rollback
// of an attempt would abort that reader.
void check_no_index(Call& call, Parts parts, std::string_view table);

// Fails with the same ZF012 if a reader is in the way, and with reasons::no_answer if an authorizer
// ignores a DROP.
void drop_parts(Call& call, Parts parts, std::string_view table);

void make_parts(Call& call, const ProtectionSql& sql);

}  // namespace fence

#endif

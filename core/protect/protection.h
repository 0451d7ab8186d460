// What a table of the user's is protected by, and why a write to it is refused (spec 2.2).
#ifndef FENCE_CORE_PROTECTION_H
#define FENCE_CORE_PROTECTION_H

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "core/base/limit.h"
#include "core/base/name.h"
#include "core/base/refusal.h"

namespace fence {

// On PostgreSQL without a lock_timeout, a change of protection tries to lock its table until it
// succeeds. The table's writers wait behind each try, so most tries are short. Only a long one
// passes overlapping transactions, cancels autovacuum and finds a deadlock.
constexpr int table_long_try_ms = 5000;
constexpr int table_short_try_ms = 100;
constexpr int table_pause_ms = 900;
constexpr int table_long_try_every = 60;

// What a transaction must have asserted to change a row.
enum class Authority : unsigned char {
  epoch,       // the epoch of the row's key
  shard,       // of the shard that the row's key belongs to
  delegation,  // a delegation of the row's key
  any,         // one of these
};

// What becomes of rows that arrive by logical replication.
enum class Subscriber : unsigned char {
  refuse,  // nobody has asserted their keys
  apply,   // they were checked where they come from
};

// False, the result untouched, where nothing has that name.
bool parse_authority(std::string_view name, Authority* authority) noexcept;
bool parse_subscriber(std::string_view name, Subscriber* subscriber) noexcept;
const char* authority_name(Authority authority) noexcept;
const char* subscriber_name(Subscriber subscriber) noexcept;

// A row's key is the text of its columns, or one constant for the whole table: exactly one of
// the two is named. nullptr: it is.
const Reason* judge_key_choice(bool constant_given, int columns) noexcept;

namespace reasons {
extern const Reason not_asserted;             // %f: the table
extern const Reason delegation_not_asserted;  // %f: the table
extern const Reason not_replicated;           // %f: the table
extern const Reason no_space_of_table;        // %f: the table
extern const Reason no_truncate;              // %f: the table
extern const Reason bad_row_key;              // %f: what is wrong with it
extern const Reason assert_outside;           // a transaction block
extern const Reason bad_relation;
extern const Reason relation_not_utf8;
extern const Reason bad_constant_key;  // %f
extern const Reason bad_authority;
extern const Reason bad_subscriber;
extern const Reason cannot_protect;  // %f: why
extern const Reason not_protected;   // %f: the table
extern const Reason not_registered;  // %f: the table
extern const Reason lost_key;        // %f: what happened to a key column
}  // namespace reasons

// The canonical text of a key of several columns (fence_key): the same for every engine and
// client, and another one for every other list of columns.

// The texts of the columns with a slash between them; a slash or a backslash inside one has a
// backslash before it. So ('7', 'a/b') is "7/a\/b", and there is one column more than bare
// slashes. A column may be empty. How its value becomes text says nothing of its type: 7 and
// '7' are the same column.
class CompositeKey {
 public:
  // Adds one column. Whether its bytes may stand in a name is for check_key to say.
  void add(std::string_view text) noexcept;
  void add_integer(int64_t number) noexcept;
  // As true or false.
  void add_boolean(bool value) noexcept;

  // Whether all of it so far has at most longest_key bytes.
  bool fits() const noexcept { return fits_; }
  // Valid while this object lives; cut where it does not fit.
  std::string_view text() const noexcept { return {text_, size_}; }

  // Why it is no key: nothing was added but at most one empty column, or it does not fit.
  NameFault fault() const noexcept;

 private:
  void put(char c) noexcept;

  char text_[longest_key];
  size_t size_ = 0;
  bool begun_ = false;
  bool fits_ = true;
};

}  // namespace fence

#endif

// The settings that let the rest of an application write a protected table, and what becomes of a
// write whose key the transaction has not asserted.
#ifndef FENCE_CORE_PROTECT_SETTINGS_H
#define FENCE_CORE_PROTECT_SETTINGS_H

#include <string_view>

#include "core/base/refusal.h"

namespace fence {

// Who may insert a row.
enum class Inserts : unsigned char { owner, anyone };

enum class ProtectMode : unsigned char { refuse, warn };

// False, with the result untouched, for an unknown name.
bool parse_inserts(std::string_view name, Inserts* inserts) noexcept;
bool parse_protect_mode(std::string_view name, ProtectMode* mode) noexcept;
const char* inserts_name(Inserts inserts) noexcept;
const char* protect_mode_name(ProtectMode mode) noexcept;

// An UPDATE that changes neither the key nor one of the owner's columns never gets this far.
struct UnassertedWrite {
  bool overridden = false;  // the transaction has called fence_override for the table
  bool is_insert = false;
  bool has_valid_key = true;
};

enum class Outcome : unsigned char { allowed, reported, refused };

Outcome judge_unasserted(const UnassertedWrite& write, Inserts inserts, ProtectMode mode) noexcept;

// The shortest time between two changes of a table's warned_at.
inline constexpr int64_t warned_interval_ms = 1000;

// Whether a word of the name begins with "test", in any case. A word begins at a letter
// that follows no other letter; bytes outside ASCII count as letters.
bool is_named_for_tests(std::string_view name) noexcept;

namespace reasons {
extern const Reason bad_inserts;
extern const Reason bad_protect_mode;
extern const Reason bad_owned_column;   // %f: column "x" does not exist, or the like
extern const Reason is_partition;       // %f: the table
extern const Reason override_outside;   // a transaction block
extern const Reason not_for_tests;      // %f: the name of the database or file
extern const Reason reset_after_calls;  // the transaction has claimed or asserted something
// The reports of mode warn. In each, %f is the table.
extern const Reason warned_write;
extern const Reason warned_bad_key;
extern const Reason warned_truncate;
}  // namespace reasons

}  // namespace fence

#endif

// The guard: a SQL function that the triggers on Fence's tables ask about every
// row. It agrees once, to exactly the row that Fence has armed it for.
#ifndef FENCE_SQLITE_EXT_GUARD_H
#define FENCE_SQLITE_EXT_GUARD_H

#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/statements.h"

namespace fence {

// The permission for the rows of one statement: each once, in their order.
class Ticket {
 public:
  void arm(const Row* rows, int count) noexcept {
    row_ = rows;
    left_ = count;
  }
  // Returns whether the guard has used it up.
  bool disarm() noexcept;
  // Goes on to the next row if the arguments of the guard are this one.
  bool admit(int count, sqlite3_value** values) noexcept;

 private:
  const Row* row_ = nullptr;
  int left_ = 0;
};

// fence_guard_v1(kind, column, …), in the arities that the triggers use. The
// name carries a version: a file written for a later guard refuses this build.
inline constexpr const char* guard_name = "fence_guard_v1";
int register_guard(Connection* connection) noexcept;

// Is it what these calls find on this connection?
bool guard_reached(Connection* connection) noexcept;

// Writes one row by an insert or update statement whose parameters 1..n are its
// fields, and checks that it arrived: exactly one row changed and the guard was
// asked (else ZF020; the caller undoes the write).
bool write_row(Connection* connection, Sql sql, const Row& row, Failure* failure) noexcept;

// The same for several rows by one statement. Its parameters are the fields that vary (bit i stands
// for field i) row by row, behind the others, which all rows share.
bool write_rows(Connection* connection, Sql sql, const Row* rows, int count, unsigned varying,
                Failure* failure) noexcept;

namespace reasons {
extern const Reason direct_write;
extern const Reason write_suppressed;
extern const Reason write_refused;
}  // namespace reasons

// The opt-in authorizer: refuses writes to Fence's tables, and changes of their
// schema, when a statement is prepared. Opt-in, since a connection has one slot
// for it and taking it would silently remove the application's own.

struct Connection;

// Installs it, replacing what is there, or takes the slot's occupant out.
void switch_authorizer(Connection* connection, bool on) noexcept;

}  // namespace fence

#endif

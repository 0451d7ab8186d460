// What of Fence does SQLite reach on this connection? An application can put functions,
// modules and an authorizer of its own in the place of Fence's, and no interface tells.
// So SQLite is led there, and Fence's own code notes that it was called.
#ifndef FENCE_SQLITE_EXT_PROBE_H
#define FENCE_SQLITE_EXT_PROBE_H

namespace fence {

struct Connection;

struct Probe {
  bool active = false;
  // How often each kind was called since.
  int authorizer = 0;
  int functions = 0;
  int modules = 0;
};

// Is Fence's authorizer asked?
bool authorizer_reached(Connection* connection) noexcept;
// Is every call of this SQL one of a function of Fence that notes it?
bool functions_reached(Connection* connection, const char* sql, int calls) noexcept;
// What does this name find in a schema, "main" or "temp"? unknown: the application's
// authorizer does not let anybody look.
enum class Found : unsigned char { nothing, own, foreign, unknown };
Found find_table(Connection* connection, const char* schema, const char* name) noexcept;

}  // namespace fence

#endif

// Which of Fence's own calls are prepared on one PostgreSQL connection, and under which names.
#ifndef FENCE_CLIENT_STATEMENT_NAMES_H
#define FENCE_CLIENT_STATEMENT_NAMES_H

#include <string>
#include <unordered_map>

namespace fence {
inline namespace client {

class StatementName {
 public:
  // Counts a use of the call, and returns whether this use is to go by the name.
  bool note_use(const std::string& sql);
  // The name follows from the call's text. So if a pooler lets two clients meet on one backend, a
  // name that the other has prepared means the same call.
  const std::string& text() const noexcept { return text_; }
  // Gives the name up, because the server may lack it or refuse its plan. The call later gets
  // another one, since PgBouncer disconnects a client that prepares a name twice.
  void retire() noexcept;

  bool is_prepared = false;

 private:
  std::string text_;
  int uses_ = 0;
  int retired_ = 0;
};

// By the text of the call. The library has a fixed set of those.
using StatementNames = std::unordered_map<std::string, StatementName>;

}  // namespace client
}  // namespace fence

#endif

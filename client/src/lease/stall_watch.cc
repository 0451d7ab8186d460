// Ends the renewals of a key whose work has shown no progress for max_stall.
#include "client/src/lease/session_state.h"

namespace fence {
inline namespace client {

bool OwnerState::watch_for_stall() {
  const Duration quiet = waits_ > 0 ? Duration(0) : now() - log->last_progress();
  if (quiet < session->max_stall) {
    return false;
  }
  stalled_ = true;
  leased(leased_at_);  // changes only the reason of the coming loss
  if (!loss()) {
    session->log(escaped(session->options.label) + " stops renewing the key " +
                 name_of(log->ns, log->key) + ", whose work" + stall_mark +
                 std::to_string(quiet.count()) + " ms");
  }
  return true;
}

}  // namespace client
}  // namespace fence

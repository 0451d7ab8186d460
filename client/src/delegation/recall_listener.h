// Hears by LISTEN that a holder is recalled, where a database allows it.
#ifndef FENCE_CLIENT_RECALL_LISTENER_H
#define FENCE_CLIENT_RECALL_LISTENER_H

#include <memory>
#include <string>

#include "client/src/pool.h"

namespace fence {
inline namespace client {

class RecallListener {
 public:
  RecallListener(Pool* pool, const std::string& holder, bool wanted);

  // Connects, or checks the connection, where that is due. True: the holder was recalled since the
  // last call, or may have been while nobody listened.
  bool has_news();
  // -1: nobody listens, so recalls must be asked for.
  int socket() const noexcept { return socket_; }

 private:
  void check_connection();

  Pool* pool_;
  std::string fingerprint_;
  std::unique_ptr<Connection> connection_;
  int socket_ = -1;
  Instant due_;  // of the next check or attempt to connect
};

}  // namespace client
}  // namespace fence

#endif

#include "client/src/delegation/recall_listener.h"

#include "core/base/writer.h"

namespace fence {
inline namespace client {

RecallListener::RecallListener(const Pool* pool, const std::string& holder, bool wanted)
    : pool_(pool),
      connect_at_(wanted && pool->engine == Engine::postgresql ? Instant() : Instant::max()) {
  WriterHash hash{};
  parse_writer(holder, &hash);
  fingerprint_ = fingerprint(hash).text;
}

bool RecallListener::has_news() {
  if (connection_ && connection_->is_sound()) {
    const std::vector<std::string> recalled = connection_->take_recalls();
    return std::count(recalled.begin(), recalled.end(), fingerprint_) > 0;
  }
  connection_.reset();
  socket_ = -1;
  if (now() < connect_at_) {
    return false;
  }
  connect_at_ = now() + Duration(5000);
  const Instant deadline = now() + Duration(1000);  // renewals wait meanwhile
  std::unique_ptr<Connection> connection = pool_->connect(deadline);
  socket_ = connection->listen(deadline);
  if (socket_ < 0) {
    connect_at_ = Instant::max();
    return false;
  }
  connection_ = std::move(connection);
  return true;
}

}  // namespace client
}  // namespace fence

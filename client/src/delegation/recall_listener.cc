#include "client/src/delegation/recall_listener.h"

#include "core/base/writer.h"

namespace fence {
inline namespace client {

namespace {

constexpr Duration between_attempts{5000};
constexpr Duration patience{1000};  // renewals wait meanwhile

}  // namespace

RecallListener::RecallListener(Pool* pool, const std::string& holder, bool wanted)
    : pool_(pool), due_(wanted && pool->engine == Engine::postgresql ? Instant() : Instant::max()) {
  WriterHash hash{};
  parse_writer(holder, &hash);
  fingerprint_ = fingerprint(hash).text;
}

// A connection that was dropped silently looks like one on which nobody recalls.
void RecallListener::check_connection() {
  const auto ask = [this] { connection_->run({{"SELECT 1", {}}}, Effect::none, now() + patience); };
  if (run_reported(ask, nullptr)) {
    due_ = now() + between_attempts;
  } else {
    connection_.reset();
    pool_->idle.drop();
  }
}

bool RecallListener::has_news() {
  if (connection_ && now() >= due_) {
    check_connection();
  }
  if (connection_ && connection_->is_sound()) {
    const std::vector<std::string> recalled = connection_->take_recalls();
    return std::count(recalled.begin(), recalled.end(), fingerprint_) > 0;
  }
  connection_.reset();
  socket_ = -1;
  if (now() < due_) {
    return false;
  }
  due_ = now() + between_attempts;
  const Instant deadline = now() + patience;
  std::unique_ptr<Connection> connection = pool_->connect(deadline);
  socket_ = connection->listen(deadline);
  if (socket_ < 0) {
    due_ = Instant::max();
    return false;
  }
  connection_ = std::move(connection);
  return true;
}

}  // namespace client
}  // namespace fence

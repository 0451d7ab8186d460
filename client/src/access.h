// The library's way into its own public classes.
#ifndef FENCE_CLIENT_ACCESS_H
#define FENCE_CLIENT_ACCESS_H

#include "client/src/lease/session_state.h"
#include "client/src/oplog/log_state.h"
#include "client/src/pool.h"
#include "fence/log.h"

namespace fence {
inline namespace client {

struct Access {
  static std::shared_ptr<Pool> pool(const Database& database) { return usable(database.pool_); }
  static Database database(std::shared_ptr<Pool> pool) { return Database(std::move(pool)); }
  static std::shared_ptr<LogState> state(const Log& log) { return usable(log.state_); }
  static std::shared_ptr<SessionState> state(const Session& session) {
    return usable(session.state_);
  }
  static void on_failure(Transaction* transaction, std::function<void(const Error&)> listener) {
    transaction->listeners_.push_back(std::move(listener));
  }
  static const auto& listeners(const Transaction& transaction) { return transaction.listeners_; }
  static std::string take_text(Value& value) noexcept { return std::move(value.text_); }
  static Log log(std::shared_ptr<LogState> state) { return Log(std::move(state)); }
  static Receipt receipt(const LogState& log, int64_t idx) noexcept { return {log.number, idx}; }
  static bool is_of(const Receipt& receipt, const LogState& log) noexcept {
    return receipt.handle_ == log.number;
  }
};

}  // namespace client
}  // namespace fence

#endif

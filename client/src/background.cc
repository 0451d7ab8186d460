#include "client/src/background.h"

namespace fence {
inline namespace client {

Background::Background(Pool* pool, std::string label, OnError on_error)
    : pool_(pool), label_(std::move(label)), on_error_(std::move(on_error)), outage_(label_) {}

bool Background::write(const std::function<void()>& step) noexcept {
  return look([&] {
    step();
    log(outage_.note_end(this, true, pool_->host()));
  });
}

bool Background::look(const std::function<void()>& step) noexcept {
  const auto log_failure = [this](const std::exception& error) {
    const auto* known = dynamic_cast<const Error*>(&error);
    if (known != nullptr && known->code() == Code::lease_not_found) {
      warn("has lost its lease, and will register again: " + problem_of(*known));
    } else {
      log(outage_.note_failure(this, error, pool_->host()));
    }
  };
  return on_error_ ? run_reported(step, on_error_) : run_reported(step, log_failure);
}

void Background::call_back(const char* name, const std::function<void()>& callback) const noexcept {
  const auto log_failure = [&](const std::exception& error) {
    warn(std::string("has caught an exception of ") + name + ": " + escaped(error.what()));
  };
  on_error_ ? run_reported(callback, on_error_) : run_reported(callback, log_failure);
}

void Background::warn(const std::string& line) const noexcept {
  run_reported(
      [&] {
        const std::string whole = escaped(label_) + " " + line;
        on_error_ ? on_error_(std::runtime_error(whole)) : log_to_stderr(whole);
      },
      nullptr);
}

void Background::log(const std::optional<OutageEvent>& event) const {
  if (event) {
    log_to_stderr(event->message);
  }
}

}  // namespace client
}  // namespace fence

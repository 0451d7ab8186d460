#include "client/src/lease/outage.h"

#include "client/src/lease/timing.h"

namespace fence {
inline namespace client {

namespace {

constexpr size_t most_kinds = 32;  // further ones appear only in the reminders

std::string without_digits(std::string text) {
  const auto is_digit = [](char letter) { return letter >= '0' && letter <= '9'; };
  text.erase(std::remove_if(text.begin(), text.end(), is_digit), text.end());
  return text;
}

std::string database_at(const std::string& host) {
  return host.empty() ? "the database" : "the database at " + escaped(host);
}

std::string in_seconds(Duration time) {
  return std::to_string(time.count() / 1000) + "." + std::to_string(time.count() / 100 % 10) + " s";
}

}  // namespace

std::optional<OutageEvent> Outage::note_failure(Task task, const std::exception& error,
                                                const std::string& host, Instant time) {
  const auto* known = dynamic_cast<const Error*>(&error);
  const std::string code = known != nullptr ? known->detail().state : "";
  const std::string why = known != nullptr ? error.what() : escaped(error.what());
  const std::string kind = code.empty() ? without_digits(why) : code;

  const std::lock_guard lock(mutex_);
  failing_.insert(task);
  last_retry_ = last_retry_.value_or(time);
  if (!began_) {
    began_ = time;
    reminder_ = next_reminder(Duration(0));
    kinds_ = {kind};
    const std::string line =
        escaped(label_) + " cannot use " + database_at(host) + ", and will try again: " + why;
    return OutageEvent{"outage", label_, host, Duration(0), code, line};
  }
  const Duration lasted = std::max(time - *began_, Duration(0));
  const bool is_new_kind = kinds_.size() < most_kinds && kinds_.insert(kind).second;
  if (!is_new_kind && lasted < reminder_) {
    return std::nullopt;
  }
  while (reminder_ <= lasted) {
    reminder_ = next_reminder(reminder_);
  }
  const std::string line = escaped(label_) + " still cannot use " + database_at(host) + " after " +
                           in_seconds(lasted) + ": " + why;
  return OutageEvent{"outage-continues", label_, host, lasted, code, line};
}

std::optional<OutageEvent> Outage::note_end(Task task, bool succeeded, const std::string& host,
                                            Instant time) {
  const std::lock_guard lock(mutex_);
  failing_.erase(task);
  if (succeeded) {
    last_retry_.reset();
  }
  if (!began_ || !failing_.empty() || last_retry_) {
    return std::nullopt;
  }
  const Duration lasted = std::max(time - *began_, Duration(0));
  began_.reset();
  const std::string line =
      escaped(label_) + " can use " + database_at(host) + " again, after " + in_seconds(lasted);
  return OutageEvent{"outage-ended", label_, host, lasted, "", line};
}

bool Outage::admits_retry(Duration pause) {
  const std::lock_guard lock(mutex_);
  if (!last_retry_) {
    return true;
  }
  if (now() < *last_retry_ + pause) {
    return false;
  }
  last_retry_ = now();
  return true;
}

}  // namespace client
}  // namespace fence

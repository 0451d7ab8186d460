// Releases keys and leaves lines, and repeats either in the background after a failure.
#include "client/src/attempts.h"
#include "client/src/lease/campaign.h"
#include "core/lease/campaign.h"

namespace fence {
inline namespace client {

std::optional<Release> OwnerState::stop() {
  const bool first = !released.exchange(true);
  log->set_latch(Refused("the key was released"));
  if (!first) {
    return std::nullopt;
  }
  // A renewal may be under way.
  return Release{log->call("fence_release"), log->writer, now() + session->options.lease};
}

bool OwnerState::release() {
  const std::optional<Release> release = stop();
  // Before the statement, so that on_lost has stopped the work when a successor begins.
  session->for_one_key ? session->close() : session->await_callback(this);
  return release && session->send_releases({*release}).at(0).value().integer() != 0;
}

Campaign::~Campaign() {
  if (session_->inherited() || !waiter_.leave()) {
    return;
  }
  run_reported([this] { session_->report_end(&waiter_.candidacy(), false); }, nullptr);
  run_reported([this] { resign(); }, nullptr);
}

void Campaign::resign() {
  if (const PlaceInLine left = std::exchange(place(), {}); left.undo) {
    const Duration lasts = std::max(session_->options.lease, Duration(place_lasts_ms));
    run_reported(
        [&] {
          session_->send_releases({{*left.undo, left.writer, now() + lasts}});
        },
        session_->options.on_error);
  }
}

std::vector<Result> SessionState::send_releases(const std::vector<Release>& releases,
                                                const std::function<bool()>& abandoned) {
  std::vector<Statement> statements;
  std::vector<Series> series;
  for (const Release& release : releases) {
    statements.push_back(release.statement);
    series.push_back(series_of(release.writer, release.statement.values.at(1).text()));
  }
  // A wait for SQLite's lock may take longer, and so may an attempt that nothing will repeat.
  const Duration longer = pool->timeout_within(options.lease / 2);
  const Duration on_server = closed_ ? std::max(release_deadline, longer) : release_deadline;
  try {
    std::vector<Result> results =
        channel->run_all(statements, Effect::commits, std::move(series), abandoned,
                         pool->engine == Engine::sqlite ? longer : on_server);
    for (const Statement& sent : statements) {
      waiters.wake({sent.values.at(0).text(), sent.values.at(1).text()});
    }
    return results;
  } catch (const Error& error) {
    if (is_unanswered(error)) {
      release_later(releases);
    }
    throw;
  }
}

void SessionState::release_later(const std::vector<Release>& releases) {
  pool->release_queue.add(releases);
  change([this] { has_queued_releases_ = true; });
}

void SessionState::retry_releases() {
  for (bool failed = false;;) {
    std::unique_lock lock(mutex_);
    if (failed) {
      wait_until(changed_, lock, now() + release_pause, [this] { return is_closed(); });
    }
    changed_.wait(lock, [this] { return has_queued_releases_ || closed_; });
    if (closed_) {
      return;
    }
    const std::vector<Release> next = pool->release_queue.take(1);
    has_queued_releases_ = !next.empty();
    lock.unlock();
    const auto send = [&] { send_releases(next, [this] { return is_closed(); }); };
    const Outage::Task task = &pool->release_queue;
    const auto on_failure = [&](const std::exception& why) {
      const auto* error = dynamic_cast<const Error*>(&why);
      const bool is_outage =
          error != nullptr && is_unanswered(*error) && error->kind() != ErrorKind::busy;
      is_outage ? report_outage(task, why) : report(why);
    };
    failed = !next.empty() && !run_reported(send, on_failure);
    if (!failed) {
      run_reported([&] { report_end(task, !next.empty()); }, nullptr);
    }
  }
}

void SessionState::send_queued_releases(ReleaseQueue* queue) {
  constexpr size_t most = 100;  // in one transaction, which takes a lock for each
  for (std::vector<Release> next; !(next = queue->take(most)).empty();) {
    send_releases(next);
  }
}

}  // namespace client
}  // namespace fence

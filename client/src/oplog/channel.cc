#include "client/src/oplog/channel.h"

#include "client/src/lease/timing.h"

namespace fence {
inline namespace client {

namespace {

// Large batches get time for this rate.
constexpr size_t bytes_per_ms = 1000;

}  // namespace

// A place in the line, and then the use of a connection, for as long as this exists.
class Channel::Turn {
 public:
  enum class Use { call, transaction };

  Turn(Channel* channel, Use use, std::vector<Series> series)
      : channel_(channel), is_call_(use == Use::call), series_(std::move(series)) {
    const std::lock_guard lock(channel->mutex_);
    channel->line_.push_back(this);
  }
  Turn(const Turn&) = delete;
  ~Turn() { leave(); }

  // Returns when the turn has come. `waiting` is called between naps, and may throw.
  void await(const std::function<void()>& waiting) {
    for (;;) {
      while (!comes_within(Duration(250))) {
        waiting();
      }
      if (!connection || answers()) {
        return;
      }
      connection.reset();
      channel_->pool_->idle.drop();
      const std::lock_guard lock(channel_->mutex_);
      vacate();
      channel_->line_.push_front(this);
    }
  }

  // For a call, after await(): makes sure that it has a connection.
  void connect(const Terms& terms) {
    if (!connection) {
      channel_->pool_->reserve(terms);
      const std::lock_guard lock(channel_->mutex_);
      channel_->connecting_ = connects_ = false;
      channel_->serve();
    }
    has_connected_ = true;
  }

  // For a transaction, after await(): tries to make sure that it has a connection. Returns false if
  // its login has failed, and it is back in the line to wait for a connection that is in use.
  bool connect_or_rejoin(const Terms& terms) {
    try {
      if (!connection) {
        channel_->pool_->reserve(terms);
        const std::lock_guard lock(channel_->mutex_);
        channel_->refused_until_ = {};  // An earlier failure may have been an outage.
        channel_->serve();
      }
      return true;
    } catch (const ConnectFailure&) {
      const std::lock_guard lock(channel_->mutex_);
      connection = channel_->pool_->idle.take();  // One may have become free meanwhile.
      if (connection) {
        return true;
      }
      vacate();
      channel_->line_.push_front(this);
      if (!channel_->has_users()) {
        channel_->refused_until_ = {};  // No connection is left to wait for.
        throw;
      }
      channel_->refused_until_ = now() + growth_pause;
      channel_->pause_growth(growth_pause);
      return false;
    }
  }

  // True unless the line already has a long wait, so that a backlog is logged once.
  bool note_long_wait() {
    const std::lock_guard lock(channel_->mutex_);
    const bool is_news = std::ranges::none_of(channel_->line_, &Turn::waits_long_);
    return !std::exchange(waits_long_, true) && is_news;
  }

  // For a call in the line: false unless a further connection would serve it sooner.
  bool needs_further_connection() const {
    const std::lock_guard lock(channel_->mutex_);
    return !channel_->connecting_ && !channel_->is_cut_off_ && !would_overtake();
  }

  // May be repeated. The child of a fork() must not touch the mutex.
  void leave() noexcept {
    if (channel_->pool_->inherited()) {
      return;
    }
    const std::lock_guard lock(channel_->mutex_);
    // Each call that hangs may leave a backend behind, as it does without a synchronous standby.
    if (has_connected_ && !connection) {
      channel_->pause_growth(growth_pause_after_break(channel_->lease_));
    }
    if (has_come_) {
      channel_->is_cut_off_ = !connection;
    }
    // After an outage, the next transaction may find a new idle connection, and so not log in.
    if (has_come_ && !connection) {
      channel_->refused_until_ = {};
    }
    run_reported([this] { channel_->pool_->idle.add(std::move(connection)); }, nullptr);
    has_come_ ? vacate() : void(channel_->line_.remove(this));
    channel_->serve();
  }

  // The following need the mutex.
  bool is_call() const { return is_call_; }

  bool would_overtake() const {
    return std::ranges::any_of(channel_->sending_, [this](const Turn* other) {
      return std::ranges::find_first_of(series_, other->series_) != series_.end();
    });
  }

  // Moves it from the line, in which it is at `place`.
  void admit(std::list<Turn*>::iterator place, std::unique_ptr<Connection> idle) {
    std::list<Turn*>& users = is_call_ ? channel_->sending_ : channel_->transacting_;
    users.splice(users.end(), channel_->line_, place);
    connection = std::move(idle);
    if (is_call_ && !connection) {
      channel_->connecting_ = connects_ = true;
    }
    has_come_ = true;
    came_.notify_one();
  }

  std::unique_ptr<Connection> connection;  // for Terms::reserved

 private:
  bool comes_within(Duration time) {
    std::unique_lock lock(channel_->mutex_);
    channel_->serve();  // A pause may have ended, or another user of the pool may have finished.
    return came_.wait_for(lock, time, [this] { return has_come_; });
  }

  // A firewall may have dropped an idle connection, and a call would wait for its whole deadline.
  bool answers() const {
    const Pool& pool = *channel_->pool_;
    const auto ping = [&] {
      const Instant deadline = now() + std::min(ping_deadline, pool.options.timeout);
      connection->run({{"SELECT 1", {}}}, Effect::none, deadline);
    };
    return pool.engine == Engine::sqlite || now() < connection->used_at + ping_after ||
           run_reported(ping, nullptr);
  }

  // Needs the mutex.
  void vacate() {
    (is_call_ ? channel_->sending_ : channel_->transacting_).remove(this);
    if (std::exchange(connects_, false)) {
      channel_->connecting_ = false;
    }
    has_come_ = false;
  }

  Channel* const channel_;
  const bool is_call_;
  const std::vector<Series> series_;
  std::condition_variable came_;
  bool has_come_ = false;
  bool waits_long_ = false;
  bool connects_ = false;
  bool has_connected_ = false;
};

// A third of the lease exceeds call_deadline only where Options::timeout was raised to allow that.
Channel::Channel(std::shared_ptr<Pool> pool, Duration lease, size_t with_further, Logger with_log)
    : timeout(pool->engine == Engine::sqlite  // which is never silent
                  ? pool->options.timeout
                  : std::min(pool->options.timeout, std::max(call_deadline(lease), lease / 3))),
      further(with_further),
      log(std::move(with_log)),
      pool_(std::move(pool)),
      lease_(lease) {}

std::vector<Result> Channel::run_all(const std::vector<Statement>& statements, Effect effect,
                                     std::vector<Series> series,
                                     const std::function<bool()>& abandoned,
                                     std::optional<Duration> shorter) {
  // A page of a log has no known size.
  const bool reads_entries = statements.at(0).binary_rows;
  const Duration limit = reads_entries
                             ? pool_->options.timeout
                             : std::min(pool_->options.timeout,
                                        timeout + Duration(size_of(statements) / bytes_per_ms));
  pool_->require_no_transaction();
  Turn turn(this, Turn::Use::call, std::move(series));
  const Instant end = now() + pool_->options.timeout;
  Instant logs_at = now() + queue_notice;
  turn.await([&] {
    if (now() >= end || (abandoned && abandoned())) {
      throw Busy("the session's connections are busy with other calls");
    }
    if (!turn.needs_further_connection()) {
      logs_at = now() + queue_notice;
    } else if (now() >= logs_at && may_log_queue.exchange(false)) {
      warn(
          "a call has waited 1 s for a connection behind other calls of this session; if many "
          "callers share the session, raise max_connections");
    }
  });
  Terms terms{std::min(shorter.value_or(limit), limit), abandoned, &turn.connection};
  terms.log = log;
  terms.connect_timeout = limit;  // a release may first have to connect over a slow link
  turn.connect(terms);
  return pool_->run_all(statements, effect, terms);
}

void Channel::lend(Terms terms, const std::function<void()>& waiting,
                   const std::function<void(const Terms&)>& use) {
  Turn turn(this, Turn::Use::transaction, {});
  const Instant logs_at = now() + long_wait;
  const auto wait_and_log = [&] {
    waiting();
    if (now() >= logs_at && turn.note_long_wait()) {
      warn(
          "a transaction is waiting for a connection, because all that max_connections or the "
          "server allows are in use; hint: allow more, or shorten the transactions");
    }
  };
  terms.reserved = &turn.connection;
  do {
    turn.await(wait_and_log);
  } while (!turn.connect_or_rejoin(terms));
  terms.on_broken_off = [&] { turn.leave(); };
  use(terms);
}

void Channel::give_way() {
  const std::lock_guard lock(mutex_);
  gives_way_until_ = now() + growth_pause;
}

// A login that runs while the process exits could crash in the TLS library. One that hangs is left
// to its timeout.
void Channel::close() {
  std::unique_lock lock(mutex_);
  grows_at_ = Instant::max();
  wait_until(login_ended_, lock, now() + release_deadline, [this] { return growing_ == 0; });
  for (Login& login : logins_) {
    if (login.thread.joinable()) {
      login.ended ? login.thread.join() : login.thread.detach();
    }
  }
}

bool Channel::is_full() const {
  const size_t calls = sending_.empty() ? 0 : sending_.size() - 1;
  return calls + growing_ + transacting_.size() >= further;
}

// A call that is still connecting has no connection to pass on.
bool Channel::has_users() const {
  return !transacting_.empty() || sending_.size() > (connecting_ ? 1 : 0);
}

// Admits those of the line that can go on, and opens a connection for each call that is left.
void Channel::serve() {
  const bool gives_way = now() < gives_way_until_;
  size_t unserved = 0;
  for (auto next = line_.begin(); next != line_.end();) {
    const auto place = next++;
    Turn* turn = *place;
    const bool is_exempt = turn->is_call() ? sending_.empty() : further == 0;
    const bool has_room = is_exempt || (!is_full() && !(gives_way && turn->is_call()));
    if (!has_room || turn->would_overtake()) {
      continue;
    }
    // Until the pool is open, its idle connection is the opening's.
    std::unique_ptr<Connection> idle = pool_->is_open() ? pool_->idle.take() : nullptr;
    const bool may_log_in = turn->is_call() ? is_exempt : now() >= refused_until_ || !has_users();
    if (idle || may_log_in) {
      turn->admit(place, std::move(idle));
    } else if (++unserved > growing_ && !connecting_ && now() >= grows_at_) {
      grow();
    }
  }
}

void Channel::grow() {
  logins_.remove_if([](Login& login) {
    if (login.ended && login.thread.joinable()) {
      login.thread.join();
    }
    return !login.thread.joinable();
  });
  const auto start = [this] {
    Login* login = &logins_.emplace_back();
    login->thread = std::thread(&Channel::log_in, shared_from_this(), login);
    ++growing_;
  };
  if (!run_reported(start, nullptr)) {
    pause_growth(growth_pause);
  }
}

void Channel::pause_growth(Duration time) { grows_at_ = std::max(grows_at_, now() + time); }

// Its failure is told to nobody, because the calls go on without it.
void Channel::log_in(Login* login) {
  std::unique_ptr<Connection> connection;
  run_reported([&] { connection = pool_->connect(now() + timeout); }, nullptr);
  const std::lock_guard lock(mutex_);
  if (!connection) {
    pause_growth(growth_pause);
  }
  run_reported([&] { pool_->idle.add(std::move(connection)); }, nullptr);
  --growing_;
  serve();
  login->ended = true;  // only now, or grow() would make this thread join itself
  login_ended_.notify_all();
}

void Channel::warn(const std::string& line) const {
  run_reported([&] { (log ? log : log_to_stderr)(line); }, nullptr);
}

}  // namespace client
}  // namespace fence

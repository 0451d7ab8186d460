// A database of its own for each test, on either engine. The server is that of PGHOST.
// If FENCE_SQL_EDITION names the script, it installs that; see test_client.py.
#ifndef FENCE_REGRESS_CLIENT_SCENE_H
#define FENCE_REGRESS_CLIENT_SCENE_H

#include <gtest/gtest.h>

#include <atomic>
#include <cstdio>
#include <future>
#include <mutex>

#include "client/src/clock.h"
#include "fence/client.h"

namespace fence::test {

using namespace std::chrono_literals;
using Action = std::function<void()>;
using Texts = std::vector<std::string>;

// Fails the test where it does not hold within 30 seconds.
void await(const std::function<bool()>& condition, const char* what);
#define AWAIT(...) await([&]() -> bool { return __VA_ARGS__; }, #__VA_ARGS__)

// Where time itself is the condition.
void let_pass(Duration time);

// "ok", or the kind of the Error and Fence's code if it has one: "refused ZF001", "busy".
std::string outcome(const Action& action);
#define OUTCOME(...) outcome([&] { (void)(__VA_ARGS__); })
// The same in a thread of its own.
std::future<std::string> meanwhile(const Action& action);

// What several threads have to tell, in order.
class Events {
 public:
  void add(const std::string& event);
  Texts all() const;
  int count(const std::string& text = "") const;

 private:
  mutable std::mutex mutex_;
  Texts events_;
};

// Holds up the threads that pass it until it is opened.
struct Barrier {
  void pass();
  std::atomic<bool> reached = false;
  std::atomic<bool> open = false;
};

// regress/support/proxy.py
class Proxy {
 public:
  Proxy();
  ~Proxy();
  int order(const std::string& line);
  int port = 0;

 private:
  pid_t process_ = 0;
  int socket_ = -1;
};

class Scene : public testing::TestWithParam<Engine> {
 protected:
  Scene();
  ~Scene() override;

  bool on_sqlite() const { return GetParam() == Engine::sqlite; }
  // The URL of another database, without Fence in it, or with.
  std::string make_empty();
  std::string make_installed();
  // The process under test: its statements are noted in `sent`.
  Database watched(Options options = {}, const std::string& at = "");
  std::string through(const Proxy& proxy) const;
  // Another process.
  Database other() const;
  // Once, in the thread of a watched Database that gets to a statement with this text.
  void when(Trace moment, const std::string& text, const Action& action);

  // By another process; @ stands before Fence's names. The first value.
  std::string ask(std::string sql, const Database* by = nullptr) const;
  void set(const std::string& setting, int value) const;
  // Table item(id, n), protected in namespace n.
  void protect(const std::string& by, const Database* where = nullptr) const;
  Texts stored(const std::string& key = "k") const;
  Log take_over(int64_t epoch, const std::string& key = "k") const {
    return Log::open(admin, "n", key, epoch);
  }

  // Those of watched Databases; on PostgreSQL also all that the server has counted, refused or not.
  // But for the renewals of a lease, which go on beside a latched log.
  int64_t statements() const;
  // Every call throws the same, and sends nothing.
  void expect_latched(const Log& log, const std::string& as);

 private:
  std::string make_copy(const std::string& original);

  struct Hook {
    Trace moment;
    std::string text;
    Action action;
  };
  // Shared with threads that a callback has left to end by themselves.
  struct Tap {
    void see(Trace moment, std::string_view sql);
    Events sent;
    std::mutex mutex;
    std::vector<Hook> hooks;
  };
  std::shared_ptr<Tap> tap_ = std::make_shared<Tap>();
  Texts made_;

 protected:
  const std::string url = make_installed();
  const Database admin = other();
  const Events& sent = tap_->sent;
};

inline void nothing(Transaction& /*transaction*/) {}
// Reads n of the item, and writes one more.
Work increment(const std::string& key = "k");

std::string engine_name(const testing::TestParamInfo<Engine>& info);
#define ON(suite, ...) INSTANTIATE_TEST_SUITE_P(, suite, testing::Values(__VA_ARGS__), engine_name)
#define ON_BOTH(suite) ON(suite, Engine::sqlite, Engine::postgresql)

}  // namespace fence::test

#endif

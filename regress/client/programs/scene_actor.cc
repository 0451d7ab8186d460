// The C++ library's actor in the scenes. regress/client/scenes/README.md describes its orders.
#include <fence/client.h>
#include <malloc.h>

#include <algorithm>
#include <csignal>
#include <future>
#include <iostream>
#include <iterator>
#include <map>
#include <mutex>
#include <sstream>
#include <thread>
#include <type_traits>

#include "regress/client/programs/scene_order.h"

namespace {

const char* const ns = "scene";
const fence::Cancellation terminated;

std::optional<Duration> time_at(const Words& words, size_t place) {
  if (place >= words.size() || words[place] == "-") {
    return std::nullopt;
  }
  return Duration(std::stoll(words[place]));
}

std::optional<Duration> max_stall() {
  const std::string text = fence::Value(std::getenv("MAX_STALL_MS")).text();
  return text == "inf" ? Duration::max() : time_at({text.empty() ? "-" : text}, 0);
}

std::optional<int> max_connections() {
  const char* text = std::getenv("MAX_CONNECTIONS");
  return text == nullptr ? std::nullopt : std::optional(std::stoi(text));
}

std::string kind_of(const fence::Error& error) {
  switch (error.kind()) {
    case fence::ErrorKind::refused:
      return error.code() == fence::Code::index_conflict ? "conflict" : "refused";
    case fence::ErrorKind::contended:
      return dynamic_cast<const fence::Cancelled*>(&error) != nullptr ? "cancelled" : "contended";
    case fence::ErrorKind::connection:
      return "connection_lost";
    case fence::ErrorKind::unknown:
      return "unknown_outcome";
    default:
      return error.code() == fence::Code::configuration ? "setup" : "other";
  }
}

std::string code_of(const fence::Error& error) {
  return error.code() == fence::Code::none ? "-" : error.detail().state;
}

std::string read(const fence::Log& log, const Order& order) {
  std::string payloads;
  const auto visit = [&](const fence::Entry& entry) {
    if (payloads.empty()) {
      pause_if_asked(order);
    }
    payloads += "," + entry.payload;
  };
  const std::string& from_idx = order.words.at(1);
  from_idx == "-" ? log.replay(visit) : log.replay(visit, std::stoll(from_idx));
  return payloads.empty() ? "-" : payloads.substr(1);
}

void run_script(fence::Transaction& transaction, const Order& order) {
  std::stringstream text;
  std::copy(order.words.begin() + 1, order.words.end(),
            std::ostream_iterator<std::string>(text, " "));
  for (std::string sql; std::getline(text >> std::ws, sql, ';');) {
    sql.starts_with("pause") ? pause(order) : ignoring_errors([&] { transaction.query(sql); });
  }
}

// The library has no wait without a timeout.
bool rest(const Owner& owner, std::optional<Duration> timeout) {
  while (!timeout && !owner.loss()) {
    std::this_thread::sleep_for(Duration(5));
  }
  return owner.wait_for_loss(timeout.value_or(Duration(0))).has_value();
}

class Actor {
 public:
  Actor(const fence::Database& database, const fence::SessionOptions& options)
      : session_(database, options, max_stall(), max_connections()),
        engine_(database.engine()),
        label_(options.label) {
    if (std::getenv("EVENTS") != nullptr) {
      session_.log_skips();
    }
  }

  // Until the end of the input.
  void obey() {
    std::vector<std::future<void>> running;
    for (std::string line; std::getline(std::cin, line);) {
      std::istringstream words(line);
      Order order;
      words >> order.id >> order.verb;
      order.words.assign(std::istream_iterator<std::string>(words), {});
      const std::lock_guard lock(mutex_);
      orders_[order.id] = order;
      running.push_back(std::async(std::launch::async, [this, order] { answer(order); }));
    }
    terminated.cancel();
    for (const auto& [id, order] : orders_) {
      order.go.cancel();
    }
    session_.close();
  }

 private:
  void answer(const Order& order) {
    try {
      say(order.id + " ok " + carry_out(order));
    } catch (const fence::Error& error) {
      say(order.id + " error " + kind_of(error) + " " + code_of(error) + " " + error.what());
    } catch (const std::exception& error) {
      say(order.id + " error other - " + error.what());
    }
  }

  std::string carry_out(const Order& order) {
    const std::string& verb = order.verb;
    const Words& words = order.words;
    if (verb == "memory") {
      const auto heap = mallinfo2();
      return std::to_string(heap.uordblks + heap.hblkhd);
    }
    const std::string& key = words.at(0);
    if (verb == "acquire") {
      fence::AcquireOptions options = reporting(key);
      options.wait = time_at(words, 1);
      options.max_hold = time_at(words, 2);
      options.cancellation = order.cancellation;
      return keep(session_.acquire(ns, key, options));
    }
    if (verb == "claim") {
      return keep(session_.claim(ns, key, std::stoll(words.at(1)), reporting(key)));
    }
    if (verb == "append") {
      return std::to_string(owner_of(key)->log().append(words.at(1)).idx());
    }
    if (verb == "read") {
      return read(owner_of(key)->log(), order);
    }
    if (verb == "trim") {
      return std::to_string(owner_of(key)->log().drop_prefix(std::stoll(words.at(1))));
    }
    if (verb == "get") {
      return owner_of(key)->log().get(words.at(1)).value_or("-");
    }
    if (verb == "rest") {
      return rest(*owner_of(key), time_at(words, 1)) ? "lost" : "-";
    }
    if (verb == "once") {
      return once(order) ? "ran" : "skipped";
    }
    if (verb == "job") {
      return job(order);
    }
    if (verb == "call") {
      return call(words);
    }
    if (verb == "number") {
      using Wait = decltype(fence::AcquireOptions::wait);
      return std::is_assignable_v<Wait&, int> ? "" : "uncompilable";
    }
    act(order);
    return "";
  }

  // The orders whose answer has no value.
  void act(const Order& order) {
    const std::string& verb = order.verb;
    const Words& words = order.words;
    const std::string& key = words.at(0);
    if (verb == "hold") {
      for (int number = 0; number < std::stoi(words.at(1)); ++number) {
        const std::string name = key + std::to_string(number);
        keep(session_.acquire(ns, name, reporting(name)));
      }
    } else if (verb == "nested") {
      const Owner outer = session_.acquire(ns, key);
      session_.acquire(ns, key);
    } else if (verb == "cancel" || verb == "go") {
      const std::lock_guard lock(mutex_);
      (verb == "go" ? orders_.at(key).go : orders_.at(key).cancellation).cancel();
    } else if (verb == "write") {
      const auto owner = owner_of(key);
      owner->transact([&](fence::Transaction& transaction) {
        insert(transaction, owner->log(), words.at(1));
        if (words.back() == "restart") {
          restart(transaction);
        }
        pause_if_asked(order);
      });
    } else if (verb == "script") {
      owner_of(key)->transact([&](fence::Transaction& open) { run_script(open, order); });
    } else if (verb == "release") {
      owner_of(key)->release();
    } else if (verb == "progress") {
      owner_of(key)->progress();
    } else if (verb == "lead") {
      lead(key);
    } else {
      throw std::invalid_argument("unknown verb " + verb);
    }
  }

  // The outer call, if there are two, is always an acquire.
  std::string call(const Words& words) const {
    const std::string& key = words[0];
    const auto outer = words.size() > 3 ? std::optional(session_.acquire(ns, key)) : std::nullopt;
    fence::AcquireOptions options;
    options.wait = time_at(words, 1);
    if (words.back() == "acquire") {
      return std::to_string(session_.acquire(ns, key, options).epoch());
    }
    std::string answer = "skipped";
    const auto job = [&](Owner& owner) { answer = std::to_string(owner.epoch()); };
    session_.once(ns, key, 1, job, options);
    return answer;
  }

  bool once(const Order& order) const {
    const auto job = [&](Owner& owner) {
      owner.transact([&](fence::Transaction& transaction) {
        insert(transaction, owner.log(), order.words[1]);
        owner.finish(transaction);
        pause_if_asked(order);
      });
    };
    fence::AcquireOptions options;
    options.wait = time_at(order.words, 2);
    return session_.once(ns, order.words[0], std::stoll(order.words.at(1)), job, options);
  }

  std::string job(const Order& order) const {
    const Words& words = order.words;
    fence::Schedule schedule;
    if (words.at(1) != "-") {
      schedule.tick = std::stoll(words[1]);
    }
    schedule.min_interval = time_at(words, 2);
    fence::AcquireOptions options;
    options.wait = time_at(words, 3);
    Job steps(order, engine_);
    const auto run = [&](Owner& owner) { steps.run(owner); };
    std::string skip = "skipped";
    const auto on_overtaken = [&](int64_t tick) { skip = "overtaken:" + std::to_string(tick); };
    return session_.once(ns, words[0], schedule, run, options, on_overtaken) ? "ran" : skip;
  }

  // The loop of docs/guide/cpp.md.
  void lead(const std::string& key) const {
    std::signal(SIGTERM, [](int /*signal*/) { terminated.cancel(); });
    fence::AcquireOptions options;
    options.wait = fence::AcquireOptions::forever;
    options.cancellation = terminated;
    for (;;) {
      const Owner owner = session_.acquire(ns, key, options);
      say("leading " + key + " " + std::to_string(owner.epoch()));
      while (!terminated.cancelled() && !owner.wait_for_loss(Duration(50))) {
        try {
          owner.transact([&](fence::Transaction& open) { insert(open, owner.log(), label_); });
        } catch (const fence::Error& error) {
          if (!error.passing() && !error.transient() && !owner.loss()) {
            throw;
          }
        }
      }
    }
  }

  static fence::AcquireOptions reporting(const std::string& key) {
    fence::AcquireOptions options;
    options.on_lost = [key](const fence::Error& why) { say("lost " + key + " " + code_of(why)); };
    return options;
  }

  std::string keep(Owner owner) {
    auto kept = std::make_shared<Owner>(std::move(owner));
    std::string epoch = std::to_string(kept->epoch());
    const std::lock_guard lock(mutex_);
    owners_[kept->log().key()].swap(kept);  // an earlier one is released after the lock
    return epoch;
  }

  std::shared_ptr<Owner> owner_of(const std::string& key) {
    const std::lock_guard lock(mutex_);
    return owners_.at(key);
  }

  const fence::Session session_;
  const fence::Engine engine_;
  const std::string label_;
  std::mutex mutex_;
  std::map<std::string, Order> orders_;
  std::map<std::string, std::shared_ptr<Owner>> owners_;
};

}  // namespace

int main(int argc, char** argv) try {
  const bool late = argc == 5 && std::string(argv[4]) == "late";
  if (argc != 4 && !late) {
    throw std::invalid_argument("usage: scene_actor URL LEASE_MS LABEL [late]");
  }
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  fence::SessionOptions options;
  options.lease = Duration(std::stoll(argv[2]));
  options.label = argv[3];
  fence::Options opening;
  if (std::string(argv[1]).rfind("sqlite:", 0) == 0) {
    const char* busy_ms = std::getenv("BUSY_MS");
    opening.timeout = Duration(busy_ms == nullptr ? 20000 : std::stoll(busy_ms));
    opening.sqlite_extension = fence::Value(std::getenv("ACTOR_SQLITE_LIBRARY")).text();
  }
  const auto open = late ? fence::Database::open_lazily : fence::Database::open;
  Actor actor(open(argv[1], fence::Fencing::required, opening), options);
  say("ready");
  actor.obey();
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}

// An order of the C++ actor, and the steps that it can take in a transaction or a job.
#ifndef FENCE_REGRESS_SCENE_ORDER_H
#define FENCE_REGRESS_SCENE_ORDER_H

#include <fence/client.h>

#include <cstdio>
#include <future>
#include <map>
#include <thread>

using fence::Duration;
using fence::Owner;
using Words = std::vector<std::string>;

// In one write, so that no line of another thread comes between.
inline void say(const std::string& line) { std::fputs((line + '\n').c_str(), stdout); }

struct Order {
  std::string id;
  std::string verb;
  Words words;
  fence::Cancellation cancellation;
  fence::Cancellation go;
};

inline void insert(fence::Transaction& transaction, const fence::Log& log,
                   const std::string& note) {
  transaction.query("INSERT INTO work VALUES ($1, $2, $3)", {log.key(), log.epoch(), note});
}

inline void ignoring_errors(const std::function<void()>& step) {
  try {
    step();
  } catch (const fence::Error& error) {
    say(std::string("step failed: ") + error.what());
  }
}

inline void restart(fence::Transaction& transaction) {
  for (const char* sql : {"ROLLBACK", "BEGIN"}) {
    ignoring_errors([&] { transaction.query(sql); });
  }
}

inline void await(const fence::Cancellation& event) {
  while (!event.cancelled()) {
    std::this_thread::sleep_for(Duration(5));
  }
}

inline void pause(const Order& order) {
  say(order.id + " paused");
  await(order.go);
}

inline void pause_if_asked(const Order& order) {
  if (order.words.back() == "pause") {
    pause(order);
  }
}

inline const char* slow_statement(fence::Engine engine) {
  return engine == fence::Engine::postgresql
             ? "SELECT pg_sleep(600)"
             : "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n";
}

// The steps of the order `job`.
class Job {
 public:
  Job(const Order& order, fence::Engine engine) : order_(order), engine_(engine) {}
  Job(const Job&) = delete;
  ~Job() { returned_.cancel(); }

  void run(const Owner& owner) {
    const Words& words = order_.words;
    for (auto step = words.begin() + 4; step != words.end() && *step != "end"; ++step) {
      if (*step == "throw") {
        throw std::runtime_error("thrown");
      }
      if (*step == "pause") {
        pause(order_);
      } else if (*step == "own-open") {
        leave_open(owner);
      } else if (*step == "own[") {
        const auto end = std::find(step, words.end(), "]");
        transact(owner, Words(step + 1, end));
        step = end;
      } else {
        throw std::invalid_argument("unknown step " + *step);
      }
    }
  }

 private:
  void transact(const Owner& owner, const Words& steps) const {
    const auto work = [&](fence::Transaction& transaction) {
      for (const std::string& step : steps) {
        if (step == "fail") {
          throw fence::DatabaseError("the step fail");
        }
        ignoring_errors([&] { take(step, owner, transaction); });
      }
    };
    ignoring_errors([&] { owner.transact(work); });
  }

  void take(const std::string& step, const Owner& owner, fence::Transaction& transaction) const {
    static const std::map<std::string, std::string> statements = {
        {"savepoint:o", "SAVEPOINT s"}, {"undo:o", "ROLLBACK TO s"}, {"spoil:o", "SELECT spoil"}};
    if (step == "insert:o") {
      insert(transaction, owner.log(), order_.words[1]);
    } else if (step == "finish:o") {
      owner.finish(transaction);
    } else if (step == "restart:o") {
      restart(transaction);
    } else if (step == "pause") {
      pause(order_);
    } else if (step == "slow:o") {
      say(order_.id + " paused");
      transaction.query(slow_statement(engine_));
    } else {
      transaction.query(statements.at(step));
    }
  }

  // Only another thread can keep a transaction open beyond the job.
  void leave_open(const Owner& owner) {
    const fence::Cancellation inserted;
    open_ = std::async(std::launch::async, [this, inserted, log = owner.log()] {
      ignoring_errors([&] {
        log.transact([&](fence::Transaction& transaction) {
          insert(transaction, log, order_.words[1]);
          inserted.cancel();
          await(returned_);
          throw fence::DatabaseError("the step own-open");
        });
      });
      inserted.cancel();
    });
    await(inserted);
  }

  const Order& order_;
  const fence::Engine engine_;
  const fence::Cancellation returned_;
  std::future<void> open_;
};

#endif

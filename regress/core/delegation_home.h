// A home in memory, as the engines are one: it asks the rules, and can die at any point of a call.
#ifndef FENCE_REGRESS_UNIT_DELEGATION_HOME_H
#define FENCE_REGRESS_UNIT_DELEGATION_HOME_H

#include <deque>
#include <string>

#include "regress/core/delegation_witness.h"
#include "regress/core/names.h"
#include "regress/core/stored_membership.h"

namespace fence::test {

constexpr int key_count = 3;

inline WriterHash holder_hash(int holder) {
  WriterHash hash = {};
  hash.bytes[0] = static_cast<unsigned char>(holder + 1);
  return hash;
}

struct Request {
  int key = 0;
  int holder = 0;
  int id = 0;
  Token token;
  int64_t lease_ms = 0;
  bool waits = false;
  // While it is the first that waits.
  int64_t since_ms = 0;
  int64_t since_first = 0;
};

// Where a call can end too early. What it had not committed by then is undone.
enum class Point { before_read, after_decision, after_counter, after_write, before_answer, none };
struct Stopped {};

class DelegationHome {
 public:
  DelegationHome(Effects effects, bool counter_is_undone)
      : effects_(effects), counter_is_undone_(counter_is_undone) {
    install(1, {"a"});
  }

  int64_t now_ms = 1000;
  Point stop_at = Point::none;  // in the next call

  Witness& witness(int key) { return witnesses_[key]; }
  const Delegation& stored(int key) const { return memory_.rows[key]; }
  bool is_active() const { return membership_.get().active; }
  int64_t epoch() const { return membership_.get().epoch; }
  Moment moment() const { return {{epoch(), incarnation_}, {grace_ms, skew_ms}, effects_, now_ms}; }

  // ---- calls -----------------------------------------------------------------------------

  void grant(const Request& request) {
    call([&] {
      const bool contended = !queue_[request.key].empty();
      if (arbitrates(request.key) && !try_grant(request, contended) && request.waits) {
        queue_[request.key].push_back(request);
      }
    });
  }

  // The first that waits looks again.
  void wake(int key) {
    std::deque<Request>& queue = queue_[key];
    if (queue.empty() || !arbitrates(key)) {
      return;
    }
    Request& first = queue.front();
    if (first.since_ms == 0 || first.since_first != stored(key).first) {
      first.since_ms = now_ms;
      first.since_first = stored(key).first;
      note_waiting(key);
    }
    const Request request = first;
    call([&] {
      if (try_grant(request, false)) {
        queue_[key].pop_front();
      }
    });
  }

  void renew(const Request& request) {
    call([&] {
      Delegation& row = memory_.rows[request.key];
      const bool contended = !queue_[request.key].empty();
      const Reason* refusal = judge_renewal(row, holding(request), contended, moment());
      reach(Point::after_decision);
      if (is_active() && refusal == nullptr) {
        Request renewal = request;
        renewal.id = memory_.requests[request.key];
        write({GrantVerdict::Action::renew, 0, false}, renewal);
      }
    });
  }

  void release(const Request& request) {
    call([&] {
      Delegation& row = memory_.rows[request.key];
      const bool may = may_release(row, holding(request), moment());
      reach(Point::after_decision);
      if (may) {
        row.released = true;
        reach(Point::after_write);
        committed_ = true;
        ASSERT_TRUE(witness(request.key).grants().back().token == request.token);
        witness(request.key).release();
      }
    });
  }

  void recall(int key) {
    call([&] {
      Delegation& row = memory_.rows[key];
      if (is_active() && is_held(row, moment()) && row.recalled_ms == 0) {
        row.recalled_ms = now_ms;
        reach(Point::after_write);
        committed_ = true;
        witness(key).newest().recalled_ms = now_ms;
      }
    });
  }

  // Forgets what is over.
  void sweep() {
    for (Delegation& row : memory_.rows) {
      if (row.exists && now_ms >= row.deadline_ms + skew_ms) {
        all_released_ = all_released_ && row.released;
        if (row.reign.incarnation == incarnation_) {  // others counted from the beginning, too
          memory_.forgotten = std::max(memory_.forgotten, row.counter);
        }
        row = Delegation();
      }
    }
  }

  // ---- what happens to it ----------------------------------------------------------------

  // A crash loses what was not flushed; a copy of the database may have it. Tokens begin anew.
  void begin_life(bool remembers) {
    if (!remembers) {
      memory_ = Memory();
    }
    memory_.counter = 0;
    memory_.forgotten = 0;
    set_back_ = false;
    ++incarnation_;
    began_ms_ = now_ms;
    all_released_ = false;
    end_waits();
  }

  void set_counter_back() {
    memory_.counter /= 2;
    set_back_ = true;
  }
  void mend_counter() {
    for (const Delegation& row : memory_.rows) {
      memory_.counter = std::max({memory_.counter, memory_.forgotten, row.counter});
    }
  }

  void stage(int64_t epoch, const std::vector<std::string>& homes) {
    change(epoch, homes, [&](const Membership& wanted) { membership_.stage(wanted); });
  }
  void install(int64_t epoch, const std::vector<std::string>& homes) {
    change(epoch, homes, [&](const Membership& wanted) { membership_.install(wanted); });
  }
  void activate() { membership_.activate(epoch()); }

  void end_waits() {
    for (std::deque<Request>& queue : queue_) {
      queue.clear();
    }
  }

  // ---- asked of the rules ----------------------------------------------------------------

  bool arbitrates(int key) const {
    const Membership membership = membership_.get();
    const std::string_view home = home_of(membership.homes, "orders", std::to_string(key));
    return judge_request(membership, "a", home, {}) == nullptr &&
           quarantine_left(began_ms_, incarnation_ == 1 ? 0 : longest_ms_, moment()) == 0;
  }

  bool accepts(int key, int holder, const Token& token) const {
    const Holding by = {holder_hash(holder), token, true};
    return is_active() && judge_holder(stored(key), by, moment()) == nullptr;
  }

  static constexpr int64_t grace_ms = 300;
  static constexpr int64_t skew_ms = 200;

 private:
  // What a crash loses.
  struct Memory {
    Delegation rows[key_count];
    int requests[key_count] = {};
    int64_t counter = 0;
    int64_t forgotten = 0;
  };

  static Holding holding(const Request& request) {
    return {holder_hash(request.holder), request.token, true};
  }

  void reach(Point point) const {
    if (point == stop_at) {
      throw Stopped();
    }
  }

  template <typename Body>
  void call(Body body) {
    const Memory before = memory_;
    committed_ = false;
    try {
      reach(Point::before_read);
      body();
    } catch (const Stopped&) {
      if (!committed_) {
        const int64_t counter = memory_.counter;
        memory_ = before;
        memory_.counter = counter_is_undone_ ? before.counter : counter;
      }
    }
  }

  // False: it has to wait.
  bool try_grant(const Request& request, bool contended) {
    const Delegation& row = stored(request.key);
    Asking asking;
    asking.holder = holder_hash(request.holder);
    asking.since_ms = request.since_ms;
    asking.since_first = request.since_first;
    asking.same_request = row.exists && memory_.requests[request.key] == request.id;
    asking.contended = contended;
    const GrantVerdict verdict = judge_grant(row, asking, is_clean(), moment());
    reach(Point::after_decision);
    if (verdict.action == GrantVerdict::Action::wait) {
      check_wait(request.key, verdict.look_again_ms);
      return false;
    }
    if (verdict.action == GrantVerdict::Action::take && contended) {
      return false;  // others came first
    }
    if (verdict.action == GrantVerdict::Action::repeat) {
      check_repeat(request);
    } else {
      write(verdict, request);
    }
    return true;
  }

  void write(const GrantVerdict& verdict, const Request& request) {
    Delegation& row = memory_.rows[request.key];
    const bool takes = verdict.action == GrantVerdict::Action::take;
    const int64_t counter = ++memory_.counter;
    reach(Point::after_counter);
    if (judge_counter(counter, row, memory_.forgotten, moment()) != nullptr) {
      ASSERT_TRUE(set_back_);
      return;
    }
    if (effects_ == Effects::external) {
      longest_ms_ = std::max(longest_ms_, request.lease_ms);
    }
    if (takes) {
      fence::take(holder_hash(request.holder), verdict, counter, request.lease_ms, moment(), &row);
    } else {
      fence::renew(counter, request.lease_ms, moment(), &row);
    }
    memory_.requests[request.key] = request.id;
    reach(Point::after_write);
    committed_ = true;
    if (takes) {
      witness(request.key)
          .take(request.holder, row.token(), request.lease_ms, verdict.recovery, moment());
    } else {
      witness(request.key).renew(request.holder, row.token(), request.lease_ms, moment());
    }
    reach(Point::before_answer);
  }

  // Nobody waits in vain, or for longer than the holder has the key.
  void check_wait(int key, int64_t look_again_ms) {
    ASSERT_GT(look_again_ms, now_ms);
    ASSERT_LE(look_again_ms, witness(key).newest().deadline_ms + skew_ms);
  }

  // What is answered again is his, and the newest.
  void check_repeat(const Request& request) {
    const Grant& newest = witness(request.key).grants().back();
    ASSERT_EQ(newest.holder, request.holder);
    ASSERT_EQ(newest.token, stored(request.key).token());
  }

  void note_waiting(int key) {
    if (!witness(key).is_new() && witness(key).newest().awaited_ms == 0) {
      witness(key).newest().awaited_ms = now_ms;
    }
  }

  bool is_clean() const { return all_released_ && incarnation_ == 1 && epoch() == 1; }

  template <typename Change>
  void change(int64_t epoch, const std::vector<std::string>& names, Change change_it) {
    const Names homes(names);
    Membership wanted;
    wanted.epoch = epoch;
    wanted.homes = homes.list();
    change_it(wanted);
    end_waits();
  }

  const Effects effects_;
  const bool counter_is_undone_;
  StoredMembership membership_;
  int64_t incarnation_ = 1;
  int64_t began_ms_ = 0;
  int64_t longest_ms_ = 0;
  bool all_released_ = true;
  bool committed_ = false;
  bool set_back_ = false;
  Memory memory_;
  std::deque<Request> queue_[key_count];
  Witness witnesses_[key_count];
};

}  // namespace fence::test

#endif

// Rows of protected tables whose keys all threads fight for: "counter", in which each key counts,
// and "item", whose rows come and go and have a unique column beside their key.
#include <algorithm>

#include "regress/stress/threads/hot.h"
#include "regress/stress/threads/work.h"

namespace fence::threads {

namespace {

constexpr const char* assert_sql = "SELECT fence_assert(?, ?, ?, ?)";

// A transaction under one assertion. Statements run as long as all is well.
class AssertedWork {
 public:
  AssertedWork(Worker& worker, const Name& name, const Held& held)
      : worker_(worker), name_(name), owner_{name.ns, name.key, held.epoch, held.writer} {}

  Step step() const { return step_; }

  void run(const std::string& sql, const Values& values = {}) {
    if (step_ == Step::commit) {
      step_ = worker_.step_after(worker_.attempt(sql, values), lost, sql);
    }
  }
  // Fails alone, whatever else the transaction does.
  void expect_refused(const std::string& sql, const Values& values, const std::string& code) {
    if (step_ != Step::commit) {
      return;
    }
    const Answer answer = worker_.attempt(sql, values);
    if (answer.code() != code) {
      step_ = worker_.step_after(answer, {}, sql + " instead of " + code);
      if (step_ == Step::commit) {
        worker_.unexpected(sql + " instead of " + code, answer);
      }
    }
  }
  void assert_owner() {
    if (worker_.one_in(4)) {
      const Values many = {name_.ns, "[\"" + name_.key + "\"]", owner_[2], owner_[3]};
      run("SELECT fence_assert_many(?, ?, ?, ?)", many);
    } else {
      run(assert_sql, owner_);
    }
    if (step_ == Step::doomed) {
      worker_.journal().count("stale assertions");
    }
  }
  // What was asserted in a savepoint goes with it.
  void assert_in_vain() {
    run("SAVEPOINT in_vain");
    assert_owner();
    run("ROLLBACK TO in_vain");
    expect_refused("UPDATE counter SET n = n + 1000 WHERE key = ?", {name_.key}, "ZF005");
    run("RELEASE in_vain");
  }
  void touch_others() {
    const std::string other = name_.key == "k0" ? "k1" : "k0";
    expect_refused("UPDATE counter SET n = n + 1000 WHERE key = ?", {other}, "ZF005");
    expect_refused("DELETE FROM counter WHERE key = ?", {other}, "ZF005");
    expect_refused("UPDATE counter SET key = ? WHERE key = ?", {other + "x", name_.key}, "ZF005");
    expect_refused(
        "INSERT OR REPLACE INTO item SELECT ?1, ?2, code, 'stolen' FROM counter"
        " LEFT JOIN item USING (key) WHERE counter.key = ?3 AND code IS NOT NULL"
        " UNION ALL SELECT ?1, ?3, 'none', 'stolen' LIMIT 1",
        {-worker_.next_number() - 2, name_.key, other}, "ZF005");
  }

 private:
  Worker& worker_;
  Name name_;
  Values owner_;
  Step step_ = Step::commit;
};

Fate fate_of(End end) {
  return end == End::committed ? Fate::done : end == End::unknown ? Fate::unknown : Fate::refused;
}

const char* any_begin(Worker& worker) {
  static const char* const begins[] = {"BEGIN IMMEDIATE", "BEGIN IMMEDIATE", "BEGIN",
                                       "SAVEPOINT outermost"};
  return begins[worker.below(4)];
}

// A key of the protected tables that the thread believes to own; nullptr: it has none now.
const Name* job_name(Worker& worker) {
  const Name* found = worker.some_held({"job"});
  if (found == nullptr) {
    come_back(worker, {"job", hot_key(worker)});
  }
  return found;
}

void after(Worker& worker, const Name& name, Fate fate, End end) {
  Held& held = worker.held(name.ns, name.key);
  worker.journal().count(fate == Fate::done ? "asserted transactions" : "asserted in vain");
  if (fate != Fate::done && end != End::undone && ++held.tries >= 5) {
    held = {};
  }
}

void replace(Worker& worker, AssertedWork* work, const Item& old, const Item& item,
             const std::string& key) {
  const std::string code = "c" + std::to_string(old.id);
  switch (worker.below(3)) {
    case 0:
      work->run("DELETE FROM item WHERE id = ?", {old.id});
      work->run("INSERT INTO item VALUES (?, ?, ?, ?)",
                {item.id, key, "c" + std::to_string(item.id), item.text});
      return;
    case 1:  // over its unique column
      work->run("REPLACE INTO item VALUES (?, ?, ?, ?)", {item.id, key, code, item.text});
      work->run("UPDATE item SET code = ? WHERE id = ?", {"c" + std::to_string(item.id), item.id});
      return;
    default:
      work->run("UPDATE OR REPLACE item SET id = ?, code = ?, text = ? WHERE id = ?",
                {item.id, "c" + std::to_string(item.id), item.text, old.id});
  }
}

}  // namespace

void count_up(Worker& worker) {
  const Name* found = job_name(worker);
  if (found == nullptr) {
    return;
  }
  const Name name = *found;
  const Held held = worker.held(name.ns, name.key);
  const int64_t by = 1 + static_cast<int64_t>(worker.below(3));
  const bool in_vain = worker.one_in(4);
  const bool others = worker.one_in(4);
  const End end = worker.transact(any_begin(worker), [&] {
    AssertedWork work(worker, name, held);
    if (in_vain) {
      work.assert_in_vain();
    }
    work.assert_owner();
    work.run("UPDATE counter SET n = n + ? WHERE key = ?", {by, name.key});
    if (others) {
      work.touch_others();
    }
    return work.step();
  });
  const Fate fate = fate_of(end);
  worker.journal().add({Event::Kind::increment, fate, "counter", name.key, held.epoch, by, "", ""});
  after(worker, name, fate, end);
}

void change_items(Worker& worker) {
  const Name* found = job_name(worker);
  if (found == nullptr) {
    return;
  }
  const Name name = *found;
  const Held held = worker.held(name.ns, name.key);
  std::vector<Item>& items = worker.items(name.key);
  const Item item = {worker.number() * int64_t{1000000} + worker.next_number(),
                     worker.new_payload()};
  const bool replacing = !items.empty() && worker.one_in(2);
  const End end = worker.transact(any_begin(worker), [&] {
    AssertedWork work(worker, name, held);
    work.assert_owner();
    if (replacing) {
      replace(worker, &work, items.back(), item, name.key);
    } else {
      work.run("INSERT INTO item VALUES (?, ?, ?, ?)",
               {item.id, name.key, "c" + std::to_string(item.id), item.text});
    }
    return work.step();
  });
  const Fate fate = fate_of(end);
  Journal& journal = worker.journal();
  journal.add({Event::Kind::row, fate, "item", name.key, held.epoch, item.id, "", item.text});
  if (replacing) {
    journal.add({Event::Kind::row_gone, fate, "item", name.key, 0, items.back().id, "", ""});
    if (fate != Fate::refused) {
      items.pop_back();
    }
  }
  if (fate == Fate::done) {
    items.push_back(item);
  }
  after(worker, name, fate, end);
}

// Nobody has asserted anything: each is refused, whoever owns the key.
void write_unasserted(Worker& worker) {
  static const char* const statements[] = {
      "UPDATE counter SET n = n + 1000 WHERE key = ?",
      "DELETE FROM counter WHERE key = ?",
      "UPDATE OR REPLACE counter SET key = 'k0' WHERE key = ?",
      "INSERT INTO item VALUES (-5, ?, 'x', 'unasserted')",
      "INSERT INTO counter VALUES (?, 1000) ON CONFLICT (key) DO UPDATE SET n = n + 1000",
      "REPLACE INTO counter VALUES (?, 1000)"};
  const std::string sql = statements[worker.below(std::size(statements))];
  const std::string key = hot_key(worker);
  const Sent sent = worker.send(sql, {key});
  if (worker.fate_of(sent, {"ZF005"}, sql) == Fate::done) {
    worker.unexpected("unasserted: " + sql, sent.answer);
  }
  const Sent alone =
      worker.send(assert_sql, {std::string("job"), key, int64_t{1}, worker.new_writer()});
  if (worker.fate_of(alone, {"ZF012"}, "assert in autocommit") == Fate::done) {
    worker.unexpected("assert in autocommit", alone.answer);
  }
}

}  // namespace fence::threads

// A key of the thread alone, next to all the others in the file: every answer is known beforehand,
// and what must be stored as well.
#include "regress/stress/threads/own_log.h"

#include <algorithm>

#include "regress/stress/threads/work.h"

namespace fence::threads {

namespace {

constexpr const char* append_sql = "SELECT fenced_append('own', ?, ?, ?, ?, ?)";

class OwnUse {
 public:
  explicit OwnUse(Worker& worker)
      : worker_(worker), log_(worker.own_log()), key_(worker.own_name("k")) {}

  void claim();
  void append();
  void repeat();
  void append_as_another();
  void append_in_doomed_transaction();
  void trim();
  void put();
  void remove();
  void end_and_begin_anew();
  void reset();
  void compare();
  void report();

 private:
  int64_t epoch() const { return log_.content.epoch; }
  std::string last() const { return log_.last < 0 ? "NULL" : std::to_string(log_.last); }
  Values with_owner(const Values& more = {}) const { return with(epoch(), log_.writer, more); }
  Values with(int64_t epoch, const std::string& writer, const Values& more) const;
  // The call answers this value, or is refused with this code.
  bool expect(const std::string& sql, const Values& values, const std::string& answer);
  OwnContent read();
  void claim_at(int64_t epoch, const std::string& writer);
  void store(int64_t idx, const std::string& payload);
  int64_t free_idx();

  Worker& worker_;
  OwnLog& log_;
  std::string key_;
};

Values OwnUse::with(int64_t epoch, const std::string& writer, const Values& more) const {
  Values values = {key_, epoch, writer};
  values.insert(values.end(), more.begin(), more.end());
  return values;
}

// A repeat after an interruption may answer that there was nothing left to do.
bool OwnUse::expect(const std::string& sql, const Values& values, const std::string& answer) {
  const Sent sent = worker_.send(sql, values);
  if (sent.answer.busy() || sent.answer.cancelled()) {
    log_.known = false;  // the time is over
    return false;
  }
  const bool refusal = answer.rfind("ZF", 0) == 0;
  const bool right = refusal ? sent.answer.code() == answer
                             : sent.answer.ok() && (sent.answer.value() == answer || sent.unknown);
  if (!right) {
    worker_.unexpected(key_ + ": " + sql + " instead of " + answer, sent.answer);
    log_.known = false;
  }
  return right && !refusal;
}

void OwnUse::claim_at(int64_t epoch, const std::string& writer) {
  if (expect("SELECT oplog_metadata_upsert('own', ?, ?, ?)", with(epoch, writer, {}), last())) {
    log_.content.epoch = epoch;
    log_.writer = writer;
  }
}

void OwnUse::claim() {
  if (worker_.one_in(2)) {
    return claim_at(epoch(), log_.writer);
  }
  expect("SELECT oplog_metadata_upsert('own', ?, ?, ?)", with(epoch(), worker_.new_writer(), {}),
         "ZF002");
  claim_at(epoch() + 1 + static_cast<int64_t>(worker_.below(3)), worker_.new_writer());
}

// The next one, one behind a gap, or one that comes late.
int64_t OwnUse::free_idx() {
  int64_t idx = log_.last + 1 + (worker_.one_in(4) ? 2 : 0);
  if (worker_.one_in(4)) {
    for (idx = log_.trimmed + 1; log_.content.entries.count(idx) != 0; ++idx) {
    }
  }
  return idx;
}

void OwnUse::store(int64_t idx, const std::string& payload) {
  log_.content.entries[idx] = {epoch(), payload};
  log_.last = std::max(log_.last, idx);
}

void OwnUse::append() {
  const int64_t idx = free_idx();
  const std::string payload = worker_.new_payload();
  const Values values = with_owner({idx, Blob{payload}});
  const bool done =
      worker_.one_in(2)
          ? expect(append_sql, values, std::to_string(idx))
          : expect("INSERT INTO fenced_append VALUES ('own', ?, ?, ?, ?, ?)", values, "no row");
  if (done) {
    store(idx, payload);
  }
}

void OwnUse::repeat() {
  if (log_.content.entries.empty()) {
    return;
  }
  const auto place = worker_.below(log_.content.entries.size());
  const auto& [idx, stored] = *std::next(log_.content.entries.begin(), static_cast<long>(place));
  const bool same_epoch = stored.first == epoch();
  expect(append_sql, with_owner({idx, Blob{stored.second}}),
         same_epoch ? std::to_string(idx) : "ZF013");
  expect(append_sql, with_owner({idx, Blob{"other bytes"}}), "ZF013");
}

void OwnUse::append_as_another() {
  const Values entry = {log_.last + 1, Blob{worker_.new_payload()}};
  expect(append_sql, with(epoch() - 1, log_.writer, entry), "ZF001");
  expect(append_sql, with(epoch() + 1, log_.writer, entry), "ZF004");
  expect(append_sql, with(epoch(), worker_.new_writer(), entry), "ZF002");
}

// The owner's own append comes too late, and a table of the application's goes with it.
void OwnUse::append_in_doomed_transaction() {
  const Values right = with_owner({log_.last + 1, Blob{worker_.new_payload()}});
  const Values stale = with(epoch() - 1, log_.writer, {log_.last + 2, Blob{"stale"}});
  const End end = worker_.transact("BEGIN IMMEDIATE", [&] {
    Step step = worker_.step_after(worker_.attempt("INSERT INTO doomed VALUES (?)", {key_}), {},
                                   "insert into a table of its own");
    if (step == Step::commit) {
      step = worker_.step_after(worker_.attempt(append_sql, stale), {"ZF001"}, "stale append");
    }
    if (step == Step::doomed && worker_.attempt(append_sql, right).code() != "ZF009") {
      step = Step::commit;
    }
    return step;
  });
  if (end == End::committed) {
    worker_.unexpected(key_ + ": a stale append did not doom its transaction", {});
  }
}

void OwnUse::trim() {
  const auto through = static_cast<int64_t>(worker_.below(static_cast<uint64_t>(log_.last + 3)));
  const int64_t mark = std::max(log_.trimmed, std::min(through, log_.last));
  auto& entries = log_.content.entries;
  const auto behind = entries.upper_bound(mark);
  const auto count = std::distance(entries.begin(), behind);
  if (expect("SELECT fenced_drop_prefix('own', ?, ?, ?, ?)", with_owner({through}),
             std::to_string(count))) {
    entries.erase(entries.begin(), behind);
    log_.trimmed = mark;
  }
}

void OwnUse::put() {
  const std::string name = "v" + std::to_string(worker_.below(3));
  const std::string value = worker_.new_payload();
  if (expect("SELECT fenced_put('own', ?, ?, ?, ?, ?)", with_owner({name, value}), "1")) {
    log_.content.values[name] = value;
  }
}

void OwnUse::remove() {
  const std::string name = "v" + std::to_string(worker_.below(3));
  if (expect("SELECT fenced_remove('own', ?, ?, ?, ?)", with_owner({name}),
             log_.content.values.count(name) != 0 ? "1" : "0")) {
    log_.content.values.erase(name);
  }
}

void OwnUse::end_and_begin_anew() {
  if (!expect("SELECT fenced_delete('own', ?, ?, ?)", with_owner(),
              std::to_string(log_.content.entries.size()))) {
    return;
  }
  log_.content.entries.clear();
  log_.content.values.clear();
  log_.last = log_.trimmed = -1;
  expect("SELECT oplog_metadata_upsert('own', ?, ?, ?)", with_owner(), "ZF001");
  expect(append_sql, with_owner({int64_t{1}, Blob{"after the end"}}), "ZF003");
  claim_at(epoch() + 1, worker_.new_writer());
}

void OwnUse::reset() {
  const int64_t lower = epoch() - 1 - static_cast<int64_t>(worker_.below(2));
  const Sent sent = worker_.send("SELECT fence_reset('own', ?, ?)", {key_, lower});
  // Interrupted behind its commit, it finds the epoch lowered already.
  const bool again = sent.unknown && sent.answer.code() == "ZF010";
  if (sent.answer.value() != std::to_string(epoch()) && !again) {
    log_.known = false;
    worker_.fate_of(sent, {}, key_ + ": reset");
    return;
  }
  log_.content.epoch = lower;
  expect(append_sql, with_owner({log_.last + 1, Blob{"nobody's"}}), "ZF003");
  claim_at(lower + 1, worker_.new_writer());
}

OwnContent OwnUse::read() {
  OwnContent content;
  for (const Row& row : worker_.read("SELECT idx, epoch, payload FROM oplog_read('own', ?, 0, NULL,"
                                     " 1000000)",
                                     {key_})) {
    content.entries[std::stoll(row[0])] = {std::stoll(row[1]), row[2]};
  }
  for (const Row& row : worker_.read("SELECT name, value FROM fenced_values WHERE namespace = 'own'"
                                     " AND key = ?",
                                     {key_})) {
    content.values[row[0]] = row[1];
  }
  for (const Row& row : worker_.read("SELECT epoch FROM oplog_metadata WHERE namespace = 'own' AND"
                                     " key = ?",
                                     {key_})) {
    content.epoch = std::stoll(row[0]);
  }
  return content;
}

void OwnUse::compare() {
  if (!(read() == log_.content) && !worker_.late()) {
    worker_.unexpected(key_ + " does not hold what its owner has stored", {});
  }
}

void OwnUse::report() {
  for (const auto& [idx, stored] : log_.content.entries) {
    worker_.journal().add(
        {Event::Kind::own_entry, Fate::done, "own", key_, stored.first, idx, "", stored.second});
  }
  worker_.journal().add({Event::Kind::own_key, Fate::done, "own", key_, epoch(),
                         static_cast<int64_t>(log_.content.entries.size()), "", ""});
  if (log_.has_row) {
    worker_.journal().add({Event::Kind::increment, Fate::done, "mine", key_, 0, log_.row, "", ""});
  }
}

}  // namespace

void begin_own_log(Worker& worker) {
  const std::string writer = worker.new_writer();
  const Sent sent =
      worker.send("SELECT oplog_metadata_upsert('own', ?, 100, ?)", {worker.own_name("k"), writer});
  OwnLog& log = worker.own_log();
  log.known = worker.fate_of(sent, {}, "claim of its own key") == Fate::done;
  log.content.epoch = 100;
  log.writer = writer;
}

void use_own_log(Worker& worker) {
  using Use = void (OwnUse::*)();
  static constexpr Use uses[] = {
      &OwnUse::append, &OwnUse::append, &OwnUse::append, &OwnUse::append,
      &OwnUse::append, &OwnUse::claim,  &OwnUse::repeat, &OwnUse::append_as_another,
      &OwnUse::trim,   &OwnUse::put,    &OwnUse::put,    &OwnUse::append_in_doomed_transaction,
      &OwnUse::remove, &OwnUse::reset,  &OwnUse::compare};
  if (worker.own_log().known) {
    OwnUse use(worker);
    if (worker.one_in(40)) {
      return use.end_and_begin_anew();
    }
    (use.*uses[worker.below(std::size(uses))])();
  }
}

void end_own_log(Worker& worker) {
  if (worker.own_log().known) {
    OwnUse use(worker);
    use.compare();
    use.report();
  } else {
    worker.journal().count("own keys lost sight of");
  }
}

}  // namespace fence::threads

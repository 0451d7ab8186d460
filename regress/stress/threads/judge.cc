#include "regress/stress/threads/judge.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "regress/stress/threads/sql.h"

namespace fence::threads {

namespace {

using Key = std::pair<std::string, std::string>;  // namespace, key
using Place = std::tuple<std::string, std::string, int64_t>;
using Entry = std::pair<int64_t, std::string>;  // epoch, payload

std::string text_of(const Key& key) { return key.first + "/" + key.second; }

std::string text_of(const Event& event) {
  return event.ns + "/" + event.key + " idx " + std::to_string(event.number) + " epoch " +
         std::to_string(event.epoch) + " '" + event.value.substr(0, 20) + "'";
}

class Judge {
 public:
  Judge(const Options& options, const Journal& journal) : options_(options), journal_(journal) {}

  std::vector<std::string> run() {
    const std::string error = db_.open(options_, Connection::Linkage::linked, 10000);
    if (!error.empty()) {
      return {error};
    }
    load();
    judge_entries();
    judge_stored();
    judge_trims();
    judge_claims();
    judge_own_keys();
    judge_values();
    judge_counters();
    judge_rows();
    judge_file();
    return faults_;
  }

 private:
  void load();
  void judge_entries();
  void judge_stored();
  void judge_trims();
  void judge_claims();
  void judge_own_keys();
  void judge_values();
  void judge_counters();
  void judge_rows();
  void judge_file();
  bool taken_away(const Event& entry) const;
  void fault(const std::string& text) { faults_.push_back(text); }
  // The rows of the query are faults.
  void none(const std::string& what, const std::string& sql);

  const Options& options_;
  const Journal& journal_;
  Connection db_;
  std::vector<std::string> faults_;
  std::map<Place, Entry> stored_;
  std::map<Key, int64_t> epochs_;
  std::map<Key, std::vector<const Event*>> trims_;
  std::map<Key, int64_t> removed_;  // highest epoch that a delete may have had
};

void Judge::none(const std::string& what, const std::string& sql) {
  const Answer answer = db_.run(sql);
  if (!answer.ok()) {
    fault(what + ": " + answer.text());
  }
  for (const Row& row : answer.rows) {
    std::string text = what + ":";
    for (const std::string& column : row) {
      text += " " + column;
    }
    fault(text);
  }
}

void Judge::load() {
  for (const Row& row :
       db_.run("SELECT namespace, key, idx, ifnull(epoch, -1), payload FROM oplog_entries").rows) {
    stored_[{row[0], row[1], std::stoll(row[2])}] = {std::stoll(row[3]), row[4]};
  }
  for (const Row& row : db_.run("SELECT namespace, key, epoch FROM oplog_status").rows) {
    epochs_[{row[0], row[1]}] = row[2] == "NULL" ? -1 : std::stoll(row[2]);
  }
  for (const Event& one : journal_.events()) {
    if (one.kind == Event::Kind::trim && one.fate != Fate::refused) {
      trims_[{one.ns, one.key}].push_back(&one);
    } else if (one.kind == Event::Kind::removal && one.fate != Fate::refused) {
      int64_t& epoch = removed_.emplace(Key{one.ns, one.key}, -1).first->second;
      epoch = std::max(epoch, one.epoch);
    }
  }
}

// By a trim or a delete of which somebody was told, or that was interrupted.
bool Judge::taken_away(const Event& entry) const {
  const Key key = {entry.ns, entry.key};
  const auto removed = removed_.find(key);
  if (removed != removed_.end() && removed->second >= entry.epoch) {
    return true;
  }
  const auto trims = trims_.find(key);
  return trims != trims_.end() &&
         std::any_of(trims->second.begin(), trims->second.end(), [&](const Event* trim) {
           return trim->number >= entry.number && trim->epoch >= entry.epoch;
         });
}

// Every acknowledged append is there, none that was refused is, and none was refused without cause.
void Judge::judge_entries() {
  for (const Event& one : journal_.events()) {
    if (one.kind != Event::Kind::entry) {
      continue;
    }
    const auto found = stored_.find({one.ns, one.key, one.number});
    const bool is_there = found != stored_.end() && found->second == Entry{one.epoch, one.value};
    if (one.fate == Fate::done && !is_there && !taken_away(one)) {
      fault("acknowledged and not there: " + text_of(one));
    }
    if (one.fate == Fate::refused && is_there) {
      fault("refused and there: " + text_of(one));
    }
    if (one.name == "ZF001" && (one.ns == "log" || one.ns == "trim" || one.ns == "job") &&
        epochs_[{one.ns, one.key}] <= one.epoch) {
      fault("refused as stale, and nobody has claimed a higher epoch: " + text_of(one));
    }
  }
}

// What is stored was sent by somebody.
void Judge::judge_stored() {
  std::set<std::tuple<Place, Entry>> sent;
  for (const Event& one : journal_.events()) {
    if (one.kind == Event::Kind::own_entry ||
        (one.kind == Event::Kind::entry && one.fate != Fate::refused)) {
      sent.insert({{one.ns, one.key, one.number}, {one.epoch, one.value}});
    }
  }
  for (const auto& [place, entry] : stored_) {
    const bool staged = std::get<1>(place).rfind("stage", 0) == 0;
    if (!staged && std::get<0>(place) != "own" && sent.count({place, entry}) == 0) {
      fault("there, and acknowledged to nobody: " + std::get<0>(place) + "/" + std::get<1>(place) +
            " idx " + std::to_string(std::get<2>(place)) + " '" + entry.second.substr(0, 20) + "'");
    }
  }
}

// What was trimmed or deleted does not come back.
void Judge::judge_trims() {
  for (const Event& one : journal_.events()) {
    const bool trim = one.kind == Event::Kind::trim;
    if (one.fate != Fate::done || (!trim && one.kind != Event::Kind::removal)) {
      continue;
    }
    for (auto at = stored_.lower_bound({one.ns, one.key, 0});
         at != stored_.end() && std::get<0>(at->first) == one.ns &&
         std::get<1>(at->first) == one.key && (!trim || std::get<2>(at->first) <= one.number);
         ++at) {
      if (at->second.first <= one.epoch) {
        fault("there after its trim or delete: " + one.ns + "/" + one.key + " idx " +
              std::to_string(std::get<2>(at->first)));
      }
    }
  }
}

// An epoch has one writer. Behind the end of the log that a claim was told, nothing older appears.
void Judge::judge_claims() {
  std::map<std::pair<Key, int64_t>, std::string> writers;
  std::map<Key, std::map<int64_t, int64_t>> greatest;  // idx of an epoch
  for (const auto& [place, entry] : stored_) {
    int64_t& idx =
        greatest[{std::get<0>(place), std::get<1>(place)}].emplace(entry.first, -1).first->second;
    idx = std::max(idx, std::get<2>(place));
  }
  for (const Event& one : journal_.events()) {
    if (one.kind != Event::Kind::claim || one.fate != Fate::done) {
      continue;
    }
    const Key key = {one.ns, one.key};
    const auto writer = writers.emplace(std::make_pair(key, one.epoch), one.value).first;
    if (writer->second != one.value) {
      fault("two writers have claimed epoch " + std::to_string(one.epoch) + " of " + text_of(key));
    }
    for (const auto& [epoch, idx] : greatest[key]) {
      if (epoch < one.epoch && idx > one.number) {
        fault("after the claim of epoch " + std::to_string(one.epoch) + " at idx " +
              std::to_string(one.number) + " somebody stored under epoch " + std::to_string(epoch) +
              " at idx " + std::to_string(idx) + " of " + text_of(key));
      }
    }
  }
}

void Judge::judge_own_keys() {
  std::map<std::string, int64_t> counts;
  for (const auto& [place, entry] : stored_) {
    counts[std::get<1>(place)] += std::get<0>(place) == "own" ? 1 : 0;
  }
  for (const Event& one : journal_.events()) {
    if (one.kind == Event::Kind::own_key &&
        (counts[one.key] != one.number || epochs_[{"own", one.key}] != one.epoch)) {
      fault("its only writer knows another log or epoch: " + text_of(Key{one.ns, one.key}));
    }
    if (one.kind == Event::Kind::own_entry) {
      const auto found = stored_.find({one.ns, one.key, one.number});
      if (found == stored_.end() || found->second != Entry{one.epoch, one.value}) {
        fault("not as its only writer has stored it: " + text_of(one));
      }
    }
  }
}

void Judge::judge_values() {
  std::set<Row> sent;
  for (const Event& one : journal_.events()) {
    if (one.kind == Event::Kind::value && one.fate != Fate::refused) {
      sent.insert({one.ns, one.key, one.name, std::to_string(one.epoch), one.value});
    }
  }
  for (const Row& row : db_.run("SELECT namespace, key, name, epoch, value FROM fenced_values"
                                " WHERE namespace <> 'own'")
                            .rows) {
    if (sent.count(row) == 0) {
      fault("a value that was acknowledged to nobody: " + row[0] + "/" + row[1] + " " + row[2]);
    }
  }
}

// A row of a protected table has counted what was acknowledged, or interrupted at the end.
void Judge::judge_counters() {
  std::map<Key, std::pair<int64_t, int64_t>> expected;  // at least, at most
  for (const Event& one : journal_.events()) {
    if (one.kind == Event::Kind::increment && one.fate != Fate::refused) {
      auto& [least, most] = expected[{one.ns, one.key}];
      least += one.fate == Fate::done ? one.number : 0;
      most += one.ns == "moody" && one.fate == Fate::unknown ? 100 : one.number;
    }
  }
  std::map<Key, int64_t> found;
  for (const char* table : {"counter", "mine", "moody"}) {
    for (const Row& row : db_.run(std::string("SELECT key, n FROM ") + table).rows) {
      found[{table, row[0]}] = std::stoll(row[1]);
    }
  }
  for (const auto& [key, bounds] : expected) {
    const int64_t n = found[key];
    if (n < bounds.first || n > bounds.second) {
      fault(text_of(key) + " holds " + std::to_string(n) + " instead of " +
            std::to_string(bounds.first) + " to " + std::to_string(bounds.second));
    }
  }
  for (const auto& [key, n] : found) {
    if (key.first == "counter" && n != 0 && expected.count(key) == 0) {
      fault(text_of(key) + " was counted up by nobody");
    }
  }
}

void Judge::judge_rows() {
  std::map<int64_t, Row> found;
  for (const Row& row : db_.run("SELECT id, key, text FROM item").rows) {
    found[std::stoll(row[0])] = {row[1], row[2]};
  }
  std::map<int64_t, Fate> gone;
  std::map<int64_t, Row> sent;
  for (const Event& one : journal_.events()) {
    if (one.kind == Event::Kind::row_gone && one.fate != Fate::refused) {
      gone[one.number] = one.fate;
    } else if (one.kind == Event::Kind::row && one.fate != Fate::refused) {
      sent[one.number] = {one.key, one.value};
    }
  }
  for (const Event& one : journal_.events()) {
    if (one.kind == Event::Kind::row && one.fate == Fate::done && gone.count(one.number) == 0 &&
        found.count(one.number) == 0) {
      fault("a row that was acknowledged and is not there: " + std::to_string(one.number));
    }
  }
  for (const auto& [id, row] : found) {
    const auto removed = gone.find(id);
    if (sent.count(id) == 0 || sent[id] != row) {
      fault("a row that was acknowledged to nobody: " + std::to_string(id) + " of " + row[0]);
    } else if (removed != gone.end() && removed->second == Fate::done) {
      fault("a row that is there after its end was acknowledged: " + std::to_string(id));
    }
  }
}

void Judge::judge_file() {
  none("the epoch falls with idx",
       "SELECT namespace, key, idx FROM (SELECT namespace, key, idx, epoch, lag(epoch) OVER"
       " (PARTITION BY namespace, key ORDER BY idx) AS before FROM oplog_entries"
       " WHERE namespace IN ('log', 'trim', 'mortal', 'job', 'publish')) WHERE epoch < before");
  none("a gap",
       "SELECT key, last_idx, length FROM oplog_status WHERE namespace IN ('log', 'job')"
       " AND (first_idx <> 0 OR length <> last_idx + 1)");
  none("published by two",
       "SELECT key FROM oplog_entries WHERE namespace = 'publish' AND key LIKE 'log%'"
       " GROUP BY key HAVING count(DISTINCT epoch) > 1 OR min(idx) <> 1 OR max(idx) <> count(*)");
  none("of a doomed transaction", "SELECT * FROM doomed");
  none("fence_verify", "SELECT * FROM fence_verify WHERE severity = 'error'");
  none("integrity_check", "SELECT * FROM pragma_integrity_check WHERE integrity_check <> 'ok'");
}

}  // namespace

std::vector<std::string> judge(const Options& options, const Journal& journal) {
  return Judge(options, journal).run();
}

}  // namespace fence::threads

// Claims, appends and trims of keys that all threads fight for. Who has lost a key goes on for a
// while, as a process does that was paused and knows nothing.
#include <algorithm>

#include "regress/stress/threads/hot.h"
#include "regress/stress/threads/work.h"

namespace fence::threads {

namespace {

constexpr int zombie_tries = 5;

// One above what the key, or its namespace after a purge, has seen.
int64_t next_epoch(Worker& worker, const Name& name) {
  const auto rows = worker.read(
      "SELECT max(ifnull((SELECT epoch FROM oplog_status WHERE namespace = ?1 AND key = ?2), 0),"
      " ifnull((SELECT floor FROM fence_namespaces WHERE namespace = ?1), 0))",
      {name.ns, name.key});
  return (rows.empty() ? 0 : std::stoll(rows[0][0])) + 1 + static_cast<int64_t>(worker.below(2));
}

void take(Worker& worker, const Name& name, int64_t epoch, const std::string& writer,
          const std::string& last, Fate fate) {
  const int64_t number = last == "NULL" ? -1 : std::stoll(last);
  worker.journal().add({Event::Kind::claim, fate, name.ns, name.key, epoch, number, "", writer});
  Held& held = worker.held(name.ns, name.key);
  if (fate == Fate::done) {
    held = {epoch, writer, number + 1, 0};
    worker.journal().count("claims");
  }
}

// What stands between two texts, or "NULL".
std::string between(const std::string& text, const std::string& before, size_t from = 0) {
  const size_t at = text.find(before, from);
  if (at == std::string::npos || text[at + before.size()] != '"') {
    return "NULL";
  }
  const size_t begin = at + before.size() + 1;
  return text.substr(begin, text.find('"', begin) - begin);
}

void claim_one(Worker& worker, const Name& name, int64_t epoch, const std::string& writer) {
  const Sent sent =
      worker.send("SELECT oplog_metadata_upsert(?, ?, ?, ?)", {name.ns, name.key, epoch, writer});
  const Fate fate = worker.fate_of(sent, {"ZF001", "ZF002"}, "claim");
  take(worker, name, epoch, writer, fate == Fate::done ? sent.answer.value() : "NULL", fate);
}

void try_claim(Worker& worker, const Name& name, int64_t epoch, const std::string& writer) {
  const Sent sent = worker.send("SELECT try_oplog_metadata_upsert(?, ?, ?, ?)",
                                {name.ns, name.key, epoch, writer});
  Fate fate = worker.fate_of(sent, {}, "try claim");
  const std::string text = sent.answer.value();
  if (fate == Fate::done && text.find("\"owned\":true") == std::string::npos) {
    fate = sent.unknown ? Fate::unknown : Fate::refused;
  }
  take(worker, name, epoch, writer, fate == Fate::done ? between(text, "\"last\":") : "NULL", fate);
}

void claim_two(Worker& worker, const Name& one, const Name& other, const std::string& writer) {
  const int64_t epochs[] = {next_epoch(worker, one), next_epoch(worker, other)};
  const std::string claims = "[{\"key\":\"" + one.key +
                             "\",\"epoch\":" + std::to_string(epochs[0]) + "},{\"key\":\"" +
                             other.key + "\",\"epoch\":\"" + std::to_string(epochs[1]) + "\"}]";
  const Sent sent =
      worker.send("SELECT oplog_metadata_upsert_many(?, ?, ?)", {one.ns, claims, writer});
  const Fate fate = worker.fate_of(sent, {"ZF001", "ZF002"}, "claim of two");
  const std::string text = fate == Fate::done ? sent.answer.value() : "";
  const size_t second = text.find(other.key + '"');
  take(worker, one, epochs[0], writer, between(text, "\"last\":"), fate);
  take(worker, other, epochs[1], writer, between(text, "\"last\":", std::min(second, text.size())),
       fate);
}

// What became of entries that stood one after the other; code: why they are not stored.
void note_entries(Worker& worker, const Name& name, const Held& held,
                  const std::vector<std::string>& payloads, Fate fate,
                  const std::string& code = "") {
  for (size_t i = 0; i < payloads.size(); ++i) {
    worker.journal().add({Event::Kind::entry, fate, name.ns, name.key, held.epoch,
                          held.next + static_cast<int64_t>(i), code, payloads[i]});
  }
  worker.journal().count(fate == Fate::done ? "entries stored" : "entries not stored",
                         static_cast<int64_t>(payloads.size()));
}

// After the entries: where the next one goes, or that the key is another's.
void go_on(Held* held, size_t count, Fate fate) {
  if (fate == Fate::done) {
    held->next += static_cast<int64_t>(count);
  } else if (fate == Fate::unknown || ++held->tries >= zombie_tries) {
    *held = {};
  }
}

std::vector<std::string> new_payloads(Worker& worker, uint64_t most) {
  std::vector<std::string> payloads(1 + worker.below(most));
  std::generate(payloads.begin(), payloads.end(), [&] { return worker.new_payload(); });
  return payloads;
}

// A JSON array of idx, and the payloads each behind its length.
Values batch_of(const Name& name, const Held& held, const std::vector<std::string>& payloads) {
  std::string idxs = "[";
  Blob blob;
  for (size_t i = 0; i < payloads.size(); ++i) {
    idxs += (i == 0 ? "" : ",") + std::to_string(held.next + static_cast<int64_t>(i));
    const size_t size = payloads[i].size();
    for (const int shift : {24, 16, 8, 0}) {
      blob.bytes += static_cast<char>(size >> shift);
    }
    blob.bytes += payloads[i];
  }
  return {name.ns, name.key, held.epoch, held.writer, idxs + "]", blob};
}

const char* const append_forms[] = {
    "SELECT fenced_append(?, ?, ?, ?, ?, ?)",
    "INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)"
    " VALUES (?, ?, ?, ?, ?, ?)"};

Values append_values(const Name& name, const Held& held, int64_t idx, const std::string& payload) {
  return {name.ns, name.key, held.epoch, held.writer, idx, Blob{payload}};
}

// Entries in a transaction; some of them were stored before in a savepoint and undone.
Step append_inside(Worker& worker, const Name& name, const Held& held,
                   const std::vector<std::string>& payloads, const std::string& undone) {
  if (worker.one_in(2)) {
    const Step read = worker.step_after(
        worker.attempt("SELECT count(*) FROM oplog_status WHERE namespace = ?", {name.ns}), {},
        "read in a transaction");
    if (read != Step::commit) {
      return read;
    }
  }
  Step step = Step::commit;
  const auto run = [&](const std::string& sql, const Values& values = {}) {
    if (step == Step::commit) {
      step = worker.step_after(worker.attempt(sql, values), lost, sql);
    }
  };
  const char* form = append_forms[worker.below(2)];
  if (!undone.empty()) {
    run("SAVEPOINT inner_one");
    run(form, append_values(name, held, held.next, undone));
    run("ROLLBACK TO inner_one");
    run("RELEASE inner_one");
  }
  int64_t idx = held.next;
  for (const std::string& payload : payloads) {
    run(form, append_values(name, held, idx++, payload));
  }
  return step;
}

}  // namespace

void come_back(Worker& worker, const Name& name) {
  if (worker.one_in(4)) {
    claim_one(worker, name, next_epoch(worker, name), worker.new_writer());
  }
}

void claim_hot_key(Worker& worker) {
  const Name name = any_hot_name(worker);
  const std::string writer = worker.new_writer();
  const uint64_t form = worker.below(4);
  if (form == 0) {
    const Name other = {name.ns, name.key == "k0" ? "k1" : "k0"};
    claim_two(worker, name, other, writer);
  } else if (form == 1) {
    try_claim(worker, name, next_epoch(worker, name), writer);
  } else {
    claim_one(worker, name, next_epoch(worker, name), writer);
  }
}

void append_to_hot_key(Worker& worker) {
  const Name name = hot_name(worker);
  Held& held = worker.held(name.ns, name.key);
  if (held.epoch == 0) {
    return come_back(worker, name);
  }
  const bool batch = worker.one_in(3);
  const auto payloads = new_payloads(worker, batch ? 12 : 1);
  Sent sent;
  if (batch) {
    Values values = batch_of(name, held, payloads);
    values.emplace_back(worker.one_in(2) ? Value(held.next - 1) : Value(nullptr));
    sent = worker.send("SELECT fenced_append_many(?, ?, ?, ?, ?, ?, ?)", values);
  } else {
    sent = worker.send(append_forms[worker.below(2)],
                       append_values(name, held, held.next, payloads[0]));
  }
  const Fate fate = worker.fate_of(sent, lost, "append");
  note_entries(worker, name, held, payloads, fate, sent.answer.code());
  go_on(&held, payloads.size(), fate);
}

void append_in_transaction(Worker& worker) {
  const Name name = hot_name(worker);
  Held& held = worker.held(name.ns, name.key);
  if (held.epoch == 0) {
    return come_back(worker, name);
  }
  static const char* const begins[] = {"BEGIN IMMEDIATE", "BEGIN IMMEDIATE", "BEGIN",
                                       "SAVEPOINT outermost"};
  const auto payloads = new_payloads(worker, 5);
  const std::string undone = worker.one_in(3) ? worker.new_payload() : "";
  const std::string begin = begins[worker.below(4)];
  const bool give_up = worker.one_in(10);
  const End end = worker.transact(begin, [&] {
    const Step step = append_inside(worker, name, held, payloads, undone);
    return give_up && step == Step::commit ? Step::undo : step;
  });
  const Fate fate = end == End::committed ? Fate::done
                    : end == End::unknown ? Fate::unknown
                                          : Fate::refused;
  if (!undone.empty()) {
    note_entries(worker, name, held, {undone}, Fate::refused);
  }
  note_entries(worker, name, held, payloads, fate);
  worker.journal().count(end == End::doomed ? "doomed transactions" : "transactions");
  if (end != End::undone) {
    go_on(&held, payloads.size(), fate);
  }
}

void trim_hot_key(Worker& worker) {
  const Name* found = worker.some_held({"trim", "mortal"});
  if (found == nullptr || worker.held(found->ns, found->key).next < 2) {
    return;
  }
  const Name name = *found;
  Held& held = worker.held(name.ns, name.key);
  const auto through = static_cast<int64_t>(worker.below(static_cast<uint64_t>(held.next)));
  const Sent sent = worker.send("SELECT fenced_drop_prefix(?, ?, ?, ?, ?)",
                                {name.ns, name.key, held.epoch, held.writer, through});
  const Fate fate = worker.fate_of(sent, lost, "trim");
  worker.journal().add({Event::Kind::trim, fate, name.ns, name.key, held.epoch, through, "", ""});
  if (fate != Fate::done) {
    go_on(&held, 0, fate);
  }
}

}  // namespace fence::threads

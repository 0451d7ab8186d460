// What else there is: writes without an epoch, administration, reading, other connections.
#include "regress/stress/threads/work.h"

namespace fence::threads {

namespace {

struct {
  int weight;
  void (*work)(Worker&);
} const kinds[] = {
    {40, append_to_hot_key},  {16, append_in_transaction},
    {4, claim_hot_key},       {6, put_hot_value},
    {6, trim_hot_key},        {12, delete_hot_key},
    {8, check_hot_key},       {40, use_own_log},
    {5, publish_log},         {8, write_unfenced},
    {3, administer},          {10, look_around},
    {16, count_up},           {12, change_items},
    {5, write_unasserted},    {10, use_own_row},
    {8, use_moody_table},     {2, open_and_close},
    {16, interrupt_somebody},
};

void expect(Worker& worker, const std::string& sql, const Codes& allowed) {
  worker.fate_of(worker.send(sql), allowed, sql);
}

// A connection that another thread has opened, or a new one for another thread.
void pass_connection(Worker& worker) {
  std::unique_ptr<Connection> connection = worker.open();
  connection->run("SELECT fenced_append('log', 'k0', 1, ?, 0, 'nobody''s')", {worker.new_writer()});
  {
    const std::lock_guard<std::mutex> lock(worker.process().passed_mutex);
    auto& passed = worker.process().passed;
    passed.push_back(std::move(connection));
    if (passed.size() > 1) {
      connection = std::move(passed.front());
      passed.erase(passed.begin());
    }
  }
  if (connection != nullptr) {
    const Answer answer = connection->run("SELECT count(*) FROM fence_refusals");
    if (!answer.ok() && !answer.busy()) {
      worker.unexpected("fence_refusals of a passed connection", answer);
    }
    worker.close(std::move(connection));
  }
}

}  // namespace

void do_something(Worker& worker) {
  if (worker.number() == 0 && (worker.changes() < 3 || worker.one_in(2))) {
    return change_protection(worker);
  }
  int sum = 0;
  for (const auto& kind : kinds) {
    sum += kind.weight;
  }
  auto chosen = static_cast<int>(worker.below(static_cast<uint64_t>(sum)));
  for (const auto& kind : kinds) {
    chosen -= kind.weight;
    if (chosen < 0) {
      return kind.work(worker);
    }
  }
}

// In a namespace whose mode changes all the time. Each thread has places of its own in the log.
void write_unfenced(Worker& worker) {
  const std::string key = "k" + std::to_string(worker.below(2));
  const int64_t idx = worker.number() * int64_t{1000000} + worker.next_number();
  const std::string payload = worker.new_payload();
  const bool fenced = worker.one_in(4);
  Held& held = worker.held("mode", key);
  if (fenced && held.epoch == 0) {
    const auto rows =
        worker.read("SELECT epoch FROM oplog_metadata WHERE namespace = 'mode' AND key = ?", {key});
    const int64_t epoch = rows.empty() ? 1 : std::stoll(rows[0][0]) + 1;
    const std::string writer = worker.new_writer();
    const Sent sent =
        worker.send("SELECT oplog_metadata_upsert('mode', ?, ?, ?)", {key, epoch, writer});
    if (worker.fate_of(sent, {"ZF001", "ZF002", "ZF012"}, "claim in a mode") == Fate::done) {
      held = {epoch, writer, 0, 0};
    }
    return;
  }
  const Value epoch = fenced ? Value(held.epoch) : Value(nullptr);
  const Value writer = fenced ? Value(held.writer) : Value(nullptr);
  const Sent sent = worker.send("SELECT fenced_append('mode', ?, ?, ?, ?, ?)",
                                {key, epoch, writer, idx, Blob{payload}});
  // ZF010: no epoch and no writer, in mode required.
  const Codes refusals = {"ZF001", "ZF002", "ZF003", "ZF012", fenced ? "" : "ZF010"};
  const Fate fate = worker.fate_of(sent, refusals, "append in a mode");
  worker.journal().add(
      {Event::Kind::entry, fate, "mode", key, fenced ? held.epoch : -1, idx, "", payload});
  if (fenced && fate != Fate::done) {
    held = {};
  }
}

void administer(Worker& worker) {
  static const char* const modes[] = {"optional", "optional", "required", "unfenced"};
  switch (worker.below(7)) {
    case 6:
      return expect(worker, "SELECT fence_repair()", {});
    case 0:
    case 1:
      return expect(
          worker,
          std::string("SELECT fence_namespace_set('mode', '") + modes[worker.below(4)] + "')", {});
    case 2:
      return expect(worker, "SELECT fence_purge('mortal', 0)", {});
    case 3:
      return expect(worker, "SELECT fence_install()", {});
    case 4:
      return expect(worker, "SELECT fence_anchor()", {});
    default:
      return expect(worker, "SELECT fence_config('evict_after', 2000)", {});
  }
}

void look_around(Worker& worker) {
  const std::string key = "k" + std::to_string(worker.below(3));
  switch (worker.below(worker.one_in(3) ? 9 : 8)) {
    case 0:
      worker.read("SELECT * FROM fence_refusals");
      return;
    case 1:
      worker.read("SELECT * FROM fence_doctor");
      return;
    case 2:
      worker.read("SELECT fence_capabilities(), fence_version(), fence_key('a', 1)");
      return;
    case 3:
      worker.read("SELECT * FROM oplog_keys('log', 'k')");
      return;
    case 4:
      worker.read("SELECT * FROM oplog_read('log', ?, 0, NULL, 50)", {key});
      return;
    case 5:
      worker.read("SELECT * FROM oplog_metadata JOIN fenced_values USING (namespace, key)");
      return;
    case 6:
      worker.read("SELECT fence_fingerprint(?), fence_blobs('a', 'b'), fence_config('authorizer')",
                  {worker.new_writer()});
      return;
    case 7:
      worker.read("SELECT * FROM oplog_status WHERE namespace = 'trim'");
      return;
    default:
      break;
  }
  // Of one key: a whole file takes long.
  for (const Row& row : worker.read("SELECT object, problem, key, idx FROM fence_verify(?, ?)"
                                    " WHERE severity = 'error' AND object NOT LIKE '%moody%'",
                                    {std::string(worker.one_in(2) ? "trim" : "mortal"), key})) {
    worker.unexpected("fence_verify: " + row[0] + ", " + row[1] + ", " + row[2] + ", " + row[3],
                      {});
  }
  worker.journal().count("verified");
}

void open_and_close(Worker& worker) {
  worker.journal().count("connections");
  worker.one_in(2) ? worker.reopen() : pass_connection(worker);
}

void interrupt_somebody(Worker& worker) {
  auto& slots = worker.process().slots;
  Slot& slot = slots[worker.below(slots.size())];
  const std::lock_guard<std::mutex> lock(slot.mutex);
  if (slot.db != nullptr) {
    sqlite3_interrupt(slot.db);
  }
}

}  // namespace fence::threads

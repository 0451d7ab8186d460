// Rows that belong to one thread: one of "mine", of which every answer is known beforehand, and
// one of "moody", a table that another thread protects, leaves unprotected and changes all the
// time.
#include "regress/stress/threads/work.h"

namespace fence::threads {

namespace {

Step all_of(Worker& worker, const std::vector<std::pair<std::string, Values>>& statements,
            const Codes& allowed) {
  for (const auto& [sql, values] : statements) {
    const Step step = worker.step_after(worker.attempt(sql, values), allowed, sql);
    if (step != Step::commit) {
      return step;
    }
  }
  return Step::commit;
}

}  // namespace

void use_own_row(Worker& worker) {
  OwnLog& log = worker.own_log();
  if (!log.known) {
    return;
  }
  const std::string key = worker.own_name("k");
  const Values owner = {std::string("own"), key, log.content.epoch, log.writer};
  const bool insert = !log.has_row;
  const std::string change =
      insert ? "INSERT INTO mine VALUES (?, 1)" : "UPDATE mine SET n = n + 1 WHERE key = ?";
  const Sent sent = worker.send(change, {key});
  if (worker.fate_of(sent, {"ZF005"}, change) == Fate::done) {
    worker.unexpected("unasserted: " + change, sent.answer);
  }
  const End end = worker.transact(worker.one_in(2) ? "BEGIN" : "BEGIN IMMEDIATE", [&] {
    return all_of(worker, {{"SELECT fence_assert(?, ?, ?, ?)", owner}, {change, {key}}}, {});
  });
  if (end == End::committed) {
    log.has_row = true;
    ++log.row;
  } else if (end == End::unknown) {
    log.known = false;
  }
  const auto rows = worker.read("SELECT n FROM mine WHERE key = ?", {key});
  const std::string expected = log.has_row ? std::to_string(log.row) : "none";
  if (log.known && !worker.late() && (rows.empty() ? "none" : rows[0][0]) != expected) {
    worker.unexpected(key + " of mine is not what its owner has made it", {});
  }
}

void use_moody_table(Worker& worker) {
  const std::string key = worker.own_name("m");
  Held& held = worker.held("moody", key);
  if (held.epoch == 0) {
    const std::string writer = worker.new_writer();
    const Sent sent = worker.send("SELECT oplog_metadata_upsert('moody', ?, 1, ?)", {key, writer});
    if (worker.fate_of(sent, {}, "claim in moody") == Fate::done) {
      held = {1, writer, 0, 0};
    }
    return;
  }
  const Values owner = {std::string("moody"), key, held.epoch, held.writer};
  const std::string upsert =
      "INSERT INTO moody VALUES (?, 1, 'x') ON CONFLICT (key) DO UPDATE SET n = n + 1";
  const bool asserted = worker.one_in(2);
  Fate fate = Fate::refused;
  if (asserted) {
    const End end = worker.transact("BEGIN IMMEDIATE", [&] {
      return all_of(worker, {{"SELECT fence_assert(?, ?, ?, ?)", owner}, {upsert, {key}}},
                    {"ZF020"});
    });
    fate = end == End::committed ? Fate::done : end == End::unknown ? Fate::unknown : Fate::refused;
  } else {
    // It may be repeated after an interruption, and count twice.
    const Sent sent = worker.send(upsert, {key});
    fate = worker.fate_of(sent, {"ZF005", "ZF020"}, upsert);
    fate = sent.unknown ? Fate::unknown : fate;
  }
  worker.journal().add({Event::Kind::increment, fate, "moody", key, 0, 1, "", ""});
}

// By one thread, while the others write: one after the other, since each makes all connections
// read the schema again and prepare their statements anew.
void change_protection(Worker& worker) {
  static const char* const statements[] = {
      "SELECT fence_protect('moody', 'moody', '[\"key\"]')",
      "DROP TRIGGER IF EXISTS fence_p_moody_update",
      "SELECT fence_protect('moody', 'moody', '[\"key\"]')",
      "CREATE INDEX IF NOT EXISTS moody_plain ON moody(n)",
      "SELECT fence_protect('counter', 'job', '[\"key\"]')",
      "CREATE UNIQUE INDEX IF NOT EXISTS moody_unique ON moody(text, key)",
      "SELECT fence_protect('moody', 'moody', '[\"key\"]')",
      "CREATE INDEX IF NOT EXISTS item_plain ON item(text)",
      "DROP INDEX IF EXISTS moody_unique",
      "SELECT fence_unprotect('moody')",
      "SELECT fence_protect('item', 'job', '[\"key\"]')",
      "DROP INDEX IF EXISTS moody_plain",
      "DROP INDEX IF EXISTS item_plain"};
  const uint64_t number = worker.next_change();
  const std::string sql = statements[number % std::size(statements)];
  worker.journal().count("changes of protection");
  if (number >= 3 && worker.one_in(4)) {
    const bool keep = worker.one_in(2);
    worker.transact("BEGIN IMMEDIATE", [&] {
      const Step step = worker.step_after(worker.attempt(sql), {"ZF012"}, sql);
      return step == Step::commit && keep ? step : step == Step::again ? step : Step::undo;
    });
    return;
  }
  worker.fate_of(worker.send(sql), {"ZF012"}, sql);
  // While the trigger is missing, ZF020 must come even if no other thread gets a turn.
  for (int i = 0; i < (number == 1 ? 40 : 4); ++i) {
    use_moody_table(worker);
  }
}

}  // namespace fence::threads

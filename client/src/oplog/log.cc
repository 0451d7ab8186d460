#include "fence/log.h"

#include "client/src/access.h"
#include "client/src/oplog/entries.h"

namespace fence {
inline namespace client {

namespace {

// reading: of read_entries or read_page, from from_idx.
std::vector<Entry> read_unowned(Pool* pool, const std::string& ns, const std::string& key,
                                int64_t from_idx, const Statement& reading) {
  const auto read = [&](const Statement& one) { return pool->insist(one, Effect::none); };
  std::vector<Entry> entries = decode_entries(read(reading));
  require_none_skipped(*pool, ns, key, from_idx, entries, read);
  return entries;
}

}  // namespace

Log Log::open(const Database& database, const std::string& ns, const std::string& key,
              int64_t epoch) {
  return Log(LogState::open(Access::pool(database), ns, key, epoch));
}

const std::string& Log::ns() const { return usable(state_)->ns; }
const std::string& Log::key() const { return usable(state_)->key; }
int64_t Log::epoch() const { return usable(state_)->epoch; }
std::optional<Latch> Log::latch() const { return usable(state_)->latch(); }
void Log::require_open() const { usable(state_)->require_open(); }
void Log::check() const { usable(state_)->check(); }

std::optional<int64_t> Log::last_idx() const {
  const int64_t last = usable(state_)->committed();
  return last < 0 ? std::nullopt : std::optional(last);
}

int64_t Log::add(Bytes payload) const { return usable(state_)->add(std::move(payload).take()); }

void Log::add(Transaction& transaction, Batch batch) const {
  usable(state_)->add(transaction, std::move(batch));
}

Receipt Log::commit() const {
  const auto log = usable(state_);
  return Access::receipt(*log, log->commit());
}

Receipt Log::commit(Batch batch) const {
  const auto log = usable(state_);
  return Access::receipt(*log, log->commit(std::move(batch)).idx);
}

Receipt Log::append(Bytes payload) const { return commit(Batch(std::move(payload))); }

Receipt Log::append_for_effect(Bytes entry) const {
  const Log log = *this;
  const Receipt receipt = log.append(std::move(entry));
  if (const std::optional<Latch> meanwhile = log.latch()) {
    doubted(meanwhile->why).raise();
  }
  return receipt;
}

std::vector<std::optional<Receipt>> Log::commit_all(const std::vector<Log>& logs) {
  std::vector<LogState*> states;
  for (const Log& log : logs) {
    states.push_back(usable(log.state_).get());
    if (states.back()->pool != states.front()->pool) {
      throw ProgrammingError("all logs passed to commit_all must belong to the same Database");
    }
  }
  const std::map<const LogState*, int64_t> done = LogState::commit_together(states);
  std::vector<std::optional<Receipt>> receipts;
  for (LogState* log : states) {
    try {
      receipts.emplace_back(
          Access::receipt(*log, done.count(log) > 0 ? done.at(log) : log->commit()));
    } catch (const Refused&) {
      receipts.emplace_back();
    }
  }
  return receipts;
}

std::vector<Entry> Log::read(int64_t from_idx, size_t max) const {
  return usable(state_)->read(from_idx, max);
}

void Log::replay(const Visit& visit, int64_t from_idx) const {
  const auto log = usable(state_);
  replay_pages([&](int64_t from) { return log->read(from, std::nullopt); }, from_idx, visit);
}

// An entry that is in doubt is resolved first, or it would be replayed without its rows.
void Log::restore(const std::function<void(const std::string&)>& load, const Visit& visit) const {
  const Log log = *this;
  const int64_t end = log.commit().idx();
  std::optional<std::string> snapshot = log.get(snapshot_name);
  int64_t last = snapshot ? decode_snapshot(&*snapshot) : 0;
  const auto require_no_gap = [&](bool holds) {
    if (!holds) {
      throw DatabaseError("the log of the key " + name_of(log.ns(), log.key()) +
                          " cannot be restored, because it lacks idx " + std::to_string(last + 1) +
                          "; hint: trim a log only through the idx that its snapshot covers");
    }
  };
  if (snapshot) {
    log.state_->note_progress();
    load(*snapshot);
  }
  const auto visit_next = [&](const Entry& entry) {
    require_no_gap(entry.idx - 1 <= last);
    last = entry.idx;
    log.state_->note_progress();
    visit(entry);
  };
  if (!snapshot || last < end) {
    log.replay(visit_next, snapshot ? last + 1 : 0);
  }
  require_no_gap(last >= end);
}

void Log::transact(const Work& work) const { usable(state_)->transact(work); }

void Log::put(const std::string& name, Bytes value) const {
  commit(std::move(Batch().put(name, std::move(value))));
}

std::optional<std::string> Log::get(const std::string& name) const {
  const auto log = usable(state_);
  const std::string sql = "SELECT value FROM " + log->pool->qualified("fenced_values") +
                          " WHERE namespace = $1 AND key = $2 AND name = $3";
  Result found = log->read_as_owner(log->pool->on_primary({sql, {log->ns, log->key, name}, true}));
  return found.rows.empty() ? std::nullopt : std::optional(Access::take_text(found.rows[0].at(0)));
}

bool Log::remove(const std::string& name) const {
  return usable(state_)->commit(Batch().remove(name)).answer != 0;
}

int64_t Log::drop_prefix(int64_t through_idx) const {
  return usable(state_)->commit(Batch().drop_prefix(through_idx)).answer;
}

void Log::delete_key() const { usable(state_)->delete_key(); }

void Log::close() const {
  if (is_usable(state_)) {
    state_->set_latch(Refused("the log was closed"));
  }
}

std::vector<Entry> read_log(const Database& database, const std::string& ns, const std::string& key,
                            int64_t from_idx, size_t max) {
  Pool& pool = *Access::pool(database);
  return read_unowned(&pool, ns, key, from_idx,
                      read_entries(pool, ns, key, from_idx, INT64_MAX, max));
}

void replay_log(const Database& database, const std::string& ns, const std::string& key,
                const Visit& visit, int64_t from_idx, int64_t to_idx) {
  const auto pool = Access::pool(database);
  const auto page = [&](int64_t from) {
    return from > to_idx
               ? std::vector<Entry>()
               : read_unowned(pool.get(), ns, key, from, read_page(*pool, ns, key, from, to_idx));
  };
  replay_pages(page, from_idx, visit);
}

}  // namespace client
}  // namespace fence

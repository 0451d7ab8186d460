#include "sqlite_ext/engine/durability.h"

#include <charconv>

#include "core/base/layer.h"
#include "sqlite_ext/engine/query.h"

namespace fence {

namespace {

const Reason not_flushed = {
    Code::configuration, "could not raise PRAGMA synchronous to %f, which this call requires",
    "allow that PRAGMA in the application's authorizer, or set it before the call"};

// These are levels of PRAGMA synchronous, above OFF.
constexpr int normal = 1;
constexpr int full = 2;
constexpr int extra = 3;

int read_pragma(Call& call, Sql pragma) { return static_cast<int>(ask_number(call, pragma)); }

// An authorizer or a lack of memory may prevent it, and SQLite's answer does not tell.
void try_synchronous(Connection* connection, int level) {
  // It takes effect when it is prepared. It has no blanks and ends with a semicolon, because on an
  // interrupted connection SQLite's parser gives up at a blank or at the end of the text.
  static const char* const texts[] = {
      "PRAGMA\"main\".synchronous=0;", "PRAGMA\"main\".synchronous=1;",
      "PRAGMA\"main\".synchronous=2;", "PRAGMA\"main\".synchronous=3;"};
  const Armed armed(connection);
  sqlite3_exec(connection->db, texts[level], nullptr, nullptr, nullptr);
}

// Returns whether the level has taken effect.
bool set_synchronous(Connection* connection, int level) {
  try_synchronous(connection, level);
  Call call(connection);
  return read_pragma(call, Sql::synchronous) == level && call.ok();
}

void owe(Connection* connection, const ChangedSynchronous& changed) {
  ChangedSynchronous& owed = connection->owed_synchronous;
  owed = {owed.before < 0 ? changed.before : owed.before, changed.set};
}

void give_back(Connection* connection, const ChangedSynchronous& changed) {
  if (changed.before >= 0 && !set_synchronous(connection, changed.before)) {
    owe(connection, changed);
  }
}

// Returns what has to be restored, even if the call fails.
ChangedSynchronous raise_synchronous(Call& call) {
  if (!layer(Layer::durable_claim)) {
    return {};
  }
  const int before = read_pragma(call, Sql::synchronous);
  // In mode DELETE the unlink of the journal is the commit, and only EXTRA syncs its directory.
  const bool unlinks = read_journal_mode(call).is("delete");
  const int needed = unlinks && layer(Layer::directory_sync) ? extra : full;
  if (!call.ok() || before >= needed) {
    return {};
  }
  try_synchronous(call.connection(), needed);
  if (read_pragma(call, Sql::synchronous) < needed) {
    Refusal refusal;
    refusal.reason = &not_flushed;
    refusal.fault = needed == extra ? "EXTRA" : "FULL";
    call.refuse(refusal);
  }
  return {before, needed};
}

}  // namespace

DurableCommit::DurableCommit(Call& call) : connection_(call.connection()) {
  if (sqlite3_get_autocommit(call.db()) != 0) {
    changed_ = raise_synchronous(call);
  }
}

DurableCommit::~DurableCommit() { give_back(connection_, changed_); }

void flush_this_commit(Call& call) {
  if (const ChangedSynchronous changed = raise_synchronous(call); changed.before >= 0) {
    owe(call.connection(), changed);
  }
}

void force_flush(Call& call) {
  if (!layer(Layer::repeat_waits)) {
    return;
  }
  Attempt attempt(call);
  char digits[sizeof "-2147483648"];
  const int version = read_pragma(attempt, Sql::user_version);
  char* end = std::to_chars(digits, std::end(digits), version).ptr;
  OneOffQuery(attempt, "PRAGMA main.user_version = %.*s", {digits, end}).run();
  // A repeated call still works under an authorizer that forbids the pragma.
  if (attempt.failure().rc() != SQLITE_AUTH) {
    call.adopt(attempt);
  }
}

QuickCommit::QuickCommit(Call& call) : connection_(call.connection()) {
  // A commit that runs a checkpoint is flushed after all. Checkpoints cannot be left to others, who
  // may never commit anything.
  constexpr int seldom = 8;
  if (sqlite3_get_autocommit(call.db()) == 0) {
    return;
  }
  Attempt attempt(call);
  // The level is read first, because at NORMAL it saves reading the journal mode.
  const int before = read_pragma(attempt, Sql::synchronous);
  if (before <= normal || !read_journal_mode(attempt).is("wal")) {
    return;
  }
  changed_ = {before, normal};
  try_synchronous(connection_, normal);
  // At 0 it is off, or the application has a hook of its own in that place, which must stay.
  const int checkpoints = read_pragma(attempt, Sql::wal_autocheckpoint);
  if (checkpoints > 0 && checkpoints < INT32_MAX / seldom) {
    checkpoints_ = checkpoints;
    sqlite3_wal_autocheckpoint(call.db(), checkpoints * seldom);
  }
}

QuickCommit::~QuickCommit() {
  give_back(connection_, changed_);
  if (checkpoints_ > 0) {
    sqlite3_wal_autocheckpoint(connection_->db, checkpoints_);
  }
}

void return_synchronous(Connection* connection) {
  ChangedSynchronous& owed = connection->owed_synchronous;
  if (owed.before < 0 || sqlite3_get_autocommit(connection->db) == 0) {
    return;
  }
  Call call(connection);
  const int level = read_pragma(call, Sql::synchronous);
  // Another level means that it came back after all, or that the application has set it since.
  if (call.ok() && (level != owed.set || set_synchronous(connection, owed.before))) {
    owed = {};
  }
}

}  // namespace fence

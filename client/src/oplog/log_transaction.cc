// A transaction that asserts the log's key, and the batches that commit with it.
#include "client/src/oplog/log_state.h"

namespace fence {
inline namespace client {

void LogState::transact(const Work& work) {
  require_open();
  const Turn turn = take_turn();
  if (in_doubt_) {
    flush_earlier();
  }
  const Withdrawal withdrawal(this);
  run_transaction(work);
}

// Frozen transactions of earlier owners may hold rows that this owner is about to write.
void LogState::evict_once() {
  if (!evicted_) {
    insist([this] { end_frozen_transactions(); });
    evicted_ = true;
  }
}

void LogState::borrow(const Terms& terms, const std::function<void(const Terms&)>& use) {
  const auto waiting = [this] {
    require_open();
    note_progress();
  };
  channel_ ? channel_->lend(terms, waiting, use) : use(terms);
}

void LogState::run_transaction(const Work& work, std::span<const Statement> with_begin) {
  transacting_ = has_whole_batches_ = true;
  const std::shared_ptr<void> done(nullptr, [this](void* /*none*/) {
    transaction_ = nullptr;
    transacting_ = joins_transaction_ = false;
  });
  evict_once();
  require_open();
  Terms terms =
      channel_ ? Terms{channel_->timeout, [this] { return latch().has_value(); }} : Terms{};
  terms.breaker = breaks_at_latch_ ? &breaker_ : nullptr;
  terms.with_begin = with_begin;
  const Work owned_work = [&](Transaction& transaction) {
    transaction_ = &transaction;
    note_progress();
    work(transaction);
    require_open();
    if (!has_whole_batches_) {
      throw ProgrammingError("the transaction was rolled back, because add() has failed in it");
    }
    if (joins_transaction_) {
      send_in(&static_cast<OwnTransaction&>(transaction));
    }
  };
  const auto first = is_fenced() ? std::optional(call("fence_assert")) : std::nullopt;
  try {
    borrow(terms, [&](const Terms& lent) { pool->transact(first, owned_work, lent); });
    note_progress();
  } catch (const Error& error) {
    recover(error);
  }
  if (joins_transaction_) {
    settle();
  }
}

// Changes that could land late, without an entry to refuse them, must not travel with the COMMIT.
void LogState::send_in(OwnTransaction* transaction) {
  if (can_guard_changes()) {
    transaction->before_commit = pending();
  } else if (const std::vector<Statement> statements = pending(); !statements.empty()) {
    take_first_answer(transaction->run(statements));
  }
  in_doubt_ = !buffer_.empty();
}

// Called in the handler of the transaction's error. It returns if the transaction has committed.
void LogState::recover(const Error& error) {
  const bool is_unknown = error.kind() == ErrorKind::unknown;
  const bool is_cut_off = is_unknown || error.kind() == ErrorKind::connection;
  // The session may live on, cut off, with the locks of rows.
  evicted_ = evicted_ && !is_cut_off;
  if (in_doubt_ && is_unknown) {
    bool has_committed = false;
    run_reported([&] { insist([&] { has_committed = is_stored(); }); }, nullptr);
    if (has_committed) {
      return;
    }
    give_up(error);  // The work's own statements cannot be sent again.
  }
  in_doubt_ = false;
  if (ends_handle(error) || (joins_transaction_ && error.code() == Code::index_conflict)) {
    set_latch(error);
  } else if (is_cut_off) {
    run_reported([this] { check(); }, nullptr);  // A successor may have evicted the session.
  }
  if (!is_unknown) {
    require_open();
  }
  throw;
}

}  // namespace client
}  // namespace fence

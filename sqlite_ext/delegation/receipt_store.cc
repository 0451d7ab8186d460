#include "sqlite_ext/delegation/receipt_store.h"

#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/engine/query.h"

namespace fence {

namespace {

// A grant deletes more receipts than it adds, so that a backlog shrinks.
constexpr int deletes_per_store = 2;

enum ReceiptColumn : int {
  col_counter,
  col_mark,
  col_epoch,
  col_incarnation,
  col_deadline_ms,
  col_recovery,
  col_seal,
};

// Returns zeros if there is no row. The numbers are taken whatever their types, so that a damaged
// receipt can still be deleted.
GrantReceipt first_receipt(Query&& row, const SealKey& seal_key) {
  if (!row.next()) {
    return {};
  }
  GrantReceipt receipt{
      .token = {row.integer(col_epoch), row.integer(col_incarnation), row.integer(col_counter)},
      .deadline_ms = row.integer(col_deadline_ms),
      .recovery = row.is_true(col_recovery)};
  RequestMark mark{};
  Seal seal{};
  if (!read_column(row, col_mark, mark) || !read_column(row, col_seal, seal) ||
      seal != seal_receipt(seal_key, mark, receipt)) {
    receipt.deadline_ms = 0;
  }
  return receipt;
}

void write_receipt(Call& call, Sql sql, const RequestMark& mark, const GrantReceipt& receipt,
                   const Field& seal) {
  const Token& token = receipt.token;
  write_row(call, sql, "request",
            {token.counter, mark, token.epoch, token.incarnation, receipt.deadline_ms,
             receipt.recovery, seal});
}

void delete_expired(Call& call, const SealKey& seal_key, const Moment& moment) {
  for (int i = 0; i < deletes_per_store; ++i) {
    const GrantReceipt oldest = first_receipt(Query(call, Sql::oldest_receipt), seal_key);
    if (oldest.token.counter == 0 || is_valid(oldest, moment)) {
      return;
    }
    write_receipt(call, Sql::update_receipt, {}, oldest, empty_seal());
    write_row(call, Sql::delete_receipt, "request gone", {oldest.token.counter});
  }
}

}  // namespace

GrantReceipt read_receipt(Call& call, const SealKey& seal_key, const RequestMark& mark) {
  return first_receipt(Query(call, Sql::read_receipt, {mark}), seal_key);
}

void store_receipt(Call& call, const SealKey& seal_key, const RequestMark& mark,
                   const GrantReceipt& receipt, const Moment& moment) {
  delete_expired(call, seal_key, moment);
  write_receipt(call, Sql::insert_receipt, mark, receipt, seal_receipt(seal_key, mark, receipt));
}

}  // namespace fence

#include "sqlite_ext/delegation/receipt_store.h"

#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

namespace {

enum Column : int {
  col_counter,
  col_mark,
  col_epoch,
  col_incarnation,
  col_deadline_ms,
  col_recovery,
  col_seal,
};

// More than a grant adds, so that a backlog shrinks.
constexpr int deletes_per_store = 2;

// Leaves *receipt as it is if the statement has no row.
bool take_receipt(Connection* connection, Use* use, const SealKey& seal_key, GrantReceipt* receipt,
                  Failure* failure) noexcept {
  if (!use->step()) {
    if (use->rc() != SQLITE_OK) {
      refuse_unreadable(connection, use->rc(), failure);
    }
    return use->rc() == SQLITE_OK;
  }
  const auto number = [&](Column column) { return sqlite3_column_int64(use->get(), column); };
  *receipt = {{number(col_epoch), number(col_incarnation), number(col_counter)},
              number(col_deadline_ms),
              number(col_recovery) != 0};
  RequestMark mark{};
  Seal seal{};
  if (!read_16_bytes(use->get(), col_mark, mark.bytes) ||
      !read_16_bytes(use->get(), col_seal, seal.bytes) ||
      seal != seal_receipt(seal_key, mark, *receipt)) {
    receipt->deadline_ms = 0;
  }
  return true;
}

bool write_receipt(Connection* connection, Sql sql, const RequestMark& mark,
                   const GrantReceipt& receipt, const Field& seal, Failure* failure) noexcept {
  Row row;
  row.kind = "request";
  row.add(integer_field(receipt.token.counter));
  row.add(blob_field(mark.bytes, sizeof mark.bytes));
  row.add(integer_field(receipt.token.epoch));
  row.add(integer_field(receipt.token.incarnation));
  row.add(integer_field(receipt.deadline_ms));
  row.add(integer_field(receipt.recovery ? 1 : 0));
  row.add(seal);
  return write_row(connection, sql, row, failure);
}

bool delete_expired(Connection* connection, const SealKey& seal_key, const Moment& moment,
                    Failure* failure) noexcept {
  for (int i = 0; i < deletes_per_store; ++i) {
    GrantReceipt oldest;
    {
      Use use(connection, Sql::oldest_receipt);
      if (!take_receipt(connection, &use, seal_key, &oldest, failure)) {
        return false;
      }
    }
    if (oldest.token.counter == 0 || is_valid(oldest, moment)) {
      break;
    }
    Row row;
    row.kind = "request gone";
    row.add(integer_field(oldest.token.counter));
    // The DELETE trigger accepts only a row with an empty seal, so that a plain DELETE is refused
    // even if fence_guard_v1 has been replaced.
    if (!write_receipt(connection, Sql::update_receipt, {}, oldest, blob_field("", 0), failure) ||
        !write_row(connection, Sql::delete_receipt, row, failure)) {
      return false;
    }
  }
  return true;
}

}  // namespace

bool read_receipt(Connection* connection, const SealKey& seal_key, const RequestMark& mark,
                  GrantReceipt* receipt, Failure* failure) noexcept {
  *receipt = GrantReceipt();
  Use use(connection, Sql::read_receipt);
  if (use.ready()) {
    bind_field(use.get(), 1, blob_field(mark.bytes, sizeof mark.bytes));
  }
  return take_receipt(connection, &use, seal_key, receipt, failure);
}

bool store_receipt(Connection* connection, const SealKey& seal_key, const RequestMark& mark,
                   const GrantReceipt& receipt, const Moment& moment, Failure* failure) noexcept {
  const Seal seal = seal_receipt(seal_key, mark, receipt);
  return delete_expired(connection, seal_key, moment, failure) &&
         write_receipt(connection, Sql::insert_receipt, mark, receipt,
                       blob_field(seal.bytes, sizeof seal.bytes), failure);
}

}  // namespace fence

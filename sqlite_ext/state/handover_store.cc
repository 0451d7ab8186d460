#include "sqlite_ext/state/handover_store.h"

#include <algorithm>

#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

namespace {

enum Column : int { col_epoch, col_at_ms, col_released, col_label };

Row row_of_key(const char* kind, const LogName& name) noexcept {
  Row row;
  row.kind = kind;
  row.add(text_field(name.ns));
  row.add(text_field(name.key));
  return row;
}

}  // namespace

bool read_handover(Connection* connection, const LogName& name, Maybe<Handover>* handover,
                   Failure* failure) noexcept {
  *handover = {};
  Use use(connection, Sql::read_handover);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(name.ns));
    bind_field(use.get(), 2, text_field(name.key));
  }
  if (use.step()) {
    sqlite3_stmt* row = use.get();
    std::string_view label;
    const bool has_label =
        read_text(row, col_label, &label) && check_name(label) == NameFault::none;
    *handover =
        Handover{sqlite3_column_int64(row, col_epoch),
                 std::max<int64_t>(sqlite3_column_int64(row, col_at_ms), 0),
                 sqlite3_column_int(row, col_released) != 0, has_label ? Label(label) : Label()};
  } else if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

bool store_handover(Connection* connection, const LogName& name, const Handover& handover,
                    Failure* failure) noexcept {
  Maybe<Handover> earlier;
  if (!read_handover(connection, name, &earlier, failure)) {
    return false;
  }
  Row row = row_of_key("handover", name);
  row.add(integer_field(handover.epoch));
  row.add(integer_field(handover.at_ms));
  row.add(integer_field(handover.released ? 1 : 0));
  row.add(optional_text_field(handover.label.view()));
  return write_row(connection, earlier.known ? Sql::update_handover : Sql::insert_handover, row,
                   failure);
}

bool drop_handover(Connection* connection, const LogName& name, Failure* failure) noexcept {
  Maybe<Handover> stored;
  return read_handover(connection, name, &stored, failure) &&
         (!stored.known ||
          write_row(connection, Sql::delete_handover, row_of_key("handover gone", name), failure));
}

}  // namespace fence

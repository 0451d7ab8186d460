#include "sqlite_ext/state/handover_store.h"

#include <algorithm>

#include "sqlite_ext/engine/query.h"

namespace fence {

Maybe<Handover> read_handover(Call& call, const LogName& name) {
  Query row(call, Sql::read_handover, {name.ns, name.key});
  if (!row.next()) {
    return {};
  }
  std::string_view label;
  const bool has_label = read_column(row, 3, label) && check_name(label) == NameFault::none;
  return Handover{.epoch = row.integer(0),
                  .at_ms = std::max<int64_t>(row.integer(1), 0),
                  .released = row.is_true(2),
                  .label = has_label ? Label(label) : Label()};
}

void store_handover(Call& call, const LogName& name, const Handover& handover) {
  const bool replaces = read_handover(call, name).known;
  write_row(call, replaces ? Sql::update_handover : Sql::insert_handover, "handover",
            {name.ns, name.key, handover.epoch, handover.at_ms, handover.released,
             text_or_null(handover.label.view())});
}

void drop_handover(Call& call, const LogName& name) {
  if (read_handover(call, name).known) {
    write_row(call, Sql::delete_handover, "handover gone", {name.ns, name.key});
  }
}

}  // namespace fence

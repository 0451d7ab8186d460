#include "sqlite_ext/state/history_store.h"

#include "sqlite_ext/base/function_ref.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

namespace {

constexpr int64_t kept_seq = 0;

// These are the columns of Sql::history and Sql::kept_release.
enum Column : int { col_rowid, col_seq, col_epoch = col_seq, col_released };

// Returns as much of the cause as its quota depends on.
Cause cause_of(const Row& row) {
  return row.is_true(col_released) ? Cause::released : Cause::expired;
}

// Returns 0 for a kept release and for a damaged row.
int64_t seq_of(const Row& row) {
  int64_t seq = 0;
  return read_column(row, col_seq, seq) && seq > 0 ? seq : 0;
}

// Deleting a row that a query has passed does not disturb it.
void remove(Call& call, const Row& row) {
  write_row(call, Sql::delete_history, "history gone", {row.integer(col_rowid)});
}

void remove_all(Call& call, Sql sql, const LogName& name) {
  for (Query rows(call, sql, {name.ns, name.key}); rows.next();) {
    remove(call, rows);
  }
}

// The default stands in for a damaged setting, which fence_verify reports.
int64_t read_quota(Call& call) {
  const SettingRule& rule = *find_setting("history_rows");
  const StoredSetting stored = read_stored_setting(call, rule);
  return stored.sound ? stored.value : rule.fallback;
}

int64_t read_highest_seq(Call& call, const LogName& name) {
  int64_t highest = 0;
  for (Query rows(call, Sql::history, {name.ns, name.key}); highest == 0 && rows.next();) {
    highest = seq_of(rows);
  }
  return highest;
}

void trim(Call& call, const LogName& name, Cause cause, int64_t quota) {
  int64_t count = 0;
  for (Query rows(call, Sql::history, {name.ns, name.key}); rows.next();) {
    if (seq_of(rows) > 0 && share_a_quota(cause, cause_of(rows)) && ++count > quota) {
      remove(call, rows);
    }
  }
}

void insert(Call& call, const LogName& name, int64_t seq, const EndedOwnership& ended,
            const Successor& next) {
  write_row(call, Sql::insert_history, "history",
            {name.ns, name.key, seq, now_ms(), next.epoch, text_or_null(next.label),
             cause_name(ended.cause), ended.epoch, text_or_null(ended.label.view()), ended.since_ms,
             ended.held_ms, ended.lease_ms, ended.silent_ms});
}

// Calls write(seq) for the key's next row. Returns false if no row is to be stored.
bool append(Call& call, const LogName& name, Cause cause, FunctionRef<void(int64_t)> write) {
  const int64_t quota = read_quota(call);
  if (quota == 0) {
    return false;
  }
  const int64_t highest = read_highest_seq(call, name);
  if (highest == INT64_MAX) {
    return false;
  }
  write(highest + 1);
  if (highest >= quota) {
    trim(call, name, cause, quota);
  }
  return true;
}

struct KeptRelease {
  int64_t epoch = 0;
  Cause cause = Cause::released;
};

std::optional<KeptRelease> read_kept_release(Call& call, const LogName& name) {
  Query row(call, Sql::kept_release, {name.ns, name.key});
  if (!row.next()) {
    return std::nullopt;
  }
  return KeptRelease{row.integer(col_epoch), cause_of(row)};
}

}  // namespace

void add_history(Call& call, const LogName& name, const EndedOwnership& ended,
                 const Successor& next) {
  append(call, name, ended.cause, [&](int64_t seq) { insert(call, name, seq, ended, next); });
}

void keep_release(Call& call, const LogName& name, const EndedOwnership& ended) {
  if (read_quota(call) != 0) {
    remove_all(call, Sql::kept_release, name);
    insert(call, name, kept_seq, ended, {});
  }
}

void add_kept_release(Call& call, const LogName& name, const Record& record,
                      const Successor& next) {
  const std::optional<KeptRelease> kept = read_kept_release(call, name);
  if (!kept) {
    return;
  }
  const auto complete = [&](int64_t seq) {
    write_row(call, Sql::update_history, "successor",
              {name.ns, name.key, seq, now_ms(), next.epoch, text_or_null(next.label)});
  };
  const bool is_current = record.state == RecordState::ownerless && record.epoch == kept->epoch;
  if (!is_current || !append(call, name, kept->cause, complete)) {
    remove_all(call, Sql::kept_release, name);
  }
}

void drop_history(Call& call, const LogName& name) { remove_all(call, Sql::history, name); }

}  // namespace fence

#include "pg_ext/state/protection_settings_store.h"

#include "pg_ext/call/failure.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/inval.h"
}

namespace fence {

namespace {

// In the order of sql/pg/state/protected-settings.sql.
enum Column {
  column_relation,
  column_protected_as,
  column_columns,
  column_inserts,
  column_mode,
  column_warned_at,
  column_count
};
static_assert(column_count == protected_setting_columns, "as many as the table has");
static_assert(column_protected_as == settings_protected_as_column, "as in the header");

const Reason corrupt_settings = {
    Code::corrupt, "row of fence_internal.protected_setting was modified outside Fence",
    "restore the row from a backup"};

void read_columns(Datum array, ProtectionSettings* found) {
  Datum* names = nullptr;
  deconstruct_array(DatumGetArrayTypeP(array), TEXTOID, -1, false, TYPALIGN_INT, &names, nullptr,
                    &found->columns);
  found->lists_columns = true;
  found->column =
      static_cast<const char**>(palloc(sizeof(char*) * static_cast<size_t>(found->columns)));
  for (int i = 0; i < found->columns; ++i) {
    found->column[i] = TextDatumGetCString(names[i]);
  }
}

Datum columns_datum(const ProtectionSettings& settings) {
  auto* names = static_cast<Datum*>(palloc(sizeof(Datum) * static_cast<size_t>(settings.columns)));
  for (int i = 0; i < settings.columns; ++i) {
    names[i] = CStringGetTextDatum(settings.column[i]);
  }
  return PointerGetDatum(
      construct_array(names, settings.columns, TEXTOID, -1, false, TYPALIGN_INT));
}

template <typename Take>
void find_row(Oid table, Take take) {
  find_current_row(
      relations().protected_setting, [&](IndexScan* scan) { scan->equal_oid(table); },
      [&](TupleTableSlot* row) {
        slot_getallattrs(row);
        take(row);
      },
      BackwardScanDirection);
}

// Sessions cache the settings with the registry's row.
void tell_sessions() { CacheInvalidateRelcacheByRelid(relations().protected_table.table); }

}  // namespace

ProtectionSettings read_protection_settings(Oid table, const char* protected_as) {
  ProtectionSettings found;
  found.protected_as = protected_as;
  find_row(table, [&](TupleTableSlot* row) {
    found.row = row->tts_tid;
    if (bytes_at(row, column_protected_as) != protected_as) {
      return;
    }
    if (!row->tts_isnull[column_columns]) {
      read_columns(row->tts_values[column_columns], &found);
    }
    if (!row->tts_isnull[column_warned_at]) {
      found.warned_at = number_at(row, column_warned_at);
    }
    if (!parse_inserts(bytes_at(row, column_inserts), &found.inserts) ||
        !parse_protect_mode(bytes_at(row, column_mode), &found.mode)) {
      raise_error(corrupt_settings);
    }
  });
  return found;
}

void write_protection_settings(Oid table, const ProtectionSettings& settings) {
  Datum values[column_count] = {ObjectIdGetDatum(table),
                                CStringGetTextDatum(settings.protected_as),
                                columns_datum(settings),
                                CStringGetTextDatum(inserts_name(settings.inserts)),
                                CStringGetTextDatum(protect_mode_name(settings.mode)),
                                TimestampTzGetDatum(settings.warned_at.value)};
  bool nulls[column_count] = {};
  nulls[column_columns] = !settings.lists_columns;
  nulls[column_warned_at] = !settings.warned_at.known;
  RowWriter rows(relations().protected_setting);
  rows.store(settings.row, values, nulls);
  rows.end();
  tell_sessions();
}

void remove_protection_settings(const ProtectionSettings& settings) {
  if (ItemPointerIsValid(&settings.row)) {
    RowWriter rows(relations().protected_setting);
    rows.remove(settings.row);
    rows.end();
    tell_sessions();
  }
}

void advance_warned_at(Oid table) {
  // This transaction may have dropped the extension. VACUUM FULL or pg_repack may have the table.
  if (!is_installed() ||
      !ConditionalLockRelationOid(relations().protected_setting.table, RowExclusiveLock)) {
    return;
  }
  const TimestampTz now = GetCurrentTimestamp();
  Relation settings = open_table(relations().protected_setting, RowExclusiveLock);
  find_row(table, [&](TupleTableSlot* row) {
    // A time in the future, from before the clock was set back, is replaced too.
    const int64_t age_us =
        row->tts_isnull[column_warned_at] ? INT64_MAX : now - number_at(row, column_warned_at);
    if (Max(age_us, -age_us) >= warned_interval_ms * 1000) {
      row->tts_values[column_warned_at] = TimestampTzGetDatum(now);
      row->tts_isnull[column_warned_at] = false;
      try_replace_row(settings, row->tts_tid, row->tts_values, row->tts_isnull);
    }
  });
  table_close(settings, NoLock);
}

}  // namespace fence

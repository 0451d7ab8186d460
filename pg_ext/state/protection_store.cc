#include "pg_ext/state/protection_store.h"

#include "pg_ext/call/failure.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "commands/trigger.h"
#include "utils/array.h"
#include "utils/inval.h"
#include "utils/uuid.h"
#include "utils/varlena.h"
}

namespace fence {

namespace {

// The columns of fence_internal.protected, in its order (sql/pg/state/tables.sql).
enum Column {
  column_relation,
  column_namespace,
  column_key_columns,
  column_key,
  column_authority,
  column_subscriber,
  column_protected_as,
  column_key_attributes,
  column_install,
  column_count
};
static_assert(column_count == protected_columns, "as many as the table has");

const Reason impossible = {
    Code::corrupt, "row of fence_internal.protected is corrupt or was modified outside Fence",
    "call fence_protect for the table again"};

int elements_of(Datum array, Oid type, int16 length, bool by_value, char align, Datum** elements) {
  bool* nulls = nullptr;
  int count = 0;
  deconstruct_array(DatumGetArrayTypeP(array), type, length, by_value, align, elements, &nulls,
                    &count);
  for (int i = 0; i < count; ++i) {
    if (nulls[i]) {
      raise_error(impossible);
    }
  }
  return count;
}

void read_columns(TupleTableSlot* row, Protection* found) {
  Datum* names = nullptr;
  Datum* numbers = nullptr;
  const int count =
      elements_of(row->tts_values[column_key_columns], TEXTOID, -1, false, TYPALIGN_INT, &names);
  const int numbered = elements_of(row->tts_values[column_key_attributes], INT2OID, 2, true,
                                   TYPALIGN_SHORT, &numbers);
  if (count > most_key_columns || count != numbered) {
    raise_error(impossible);
  }
  found->columns = count;
  for (int i = 0; i < count; ++i) {
    namestrcpy(&found->column[i], TextDatumGetCString(names[i]));
    found->attribute[i] = DatumGetInt16(numbers[i]);
  }
}

std::string_view kept(TupleTableSlot* row, int column) {
  const std::string_view text = bytes_at(row, column);
  return {pnstrdup(text.data(), text.size()), text.size()};
}

bool is_restored(TupleTableSlot* row) {
  const pg_uuid_t* install = DatumGetUUIDP(row->tts_values[column_install]);
  return std::memcmp(install->data, whereabouts().own.install, sizeof install->data) != 0;
}

Datum own_install() {
  auto* install = static_cast<pg_uuid_t*>(palloc(sizeof(pg_uuid_t)));
  std::memcpy(install->data, whereabouts().own.install, sizeof install->data);
  return UUIDPGetDatum(install);
}

void read_row(TupleTableSlot* row, Protection* found) {
  slot_getallattrs(row);
  found->exists = true;
  found->row = row->tts_tid;
  found->ns = kept(row, column_namespace);
  if (!row->tts_isnull[column_key]) {
    found->key = kept(row, column_key);
  }
  read_columns(row, found);
  found->restored = is_restored(row);
  if (!parse_authority(bytes_at(row, column_authority), &found->authority) ||
      !parse_subscriber(bytes_at(row, column_subscriber), &found->subscriber) ||
      judge_key_choice(!found->key.empty(), found->columns) != nullptr) {
    raise_error(impossible);
  }
}

ArrayType* make_array(Datum* elements, int count, Oid type, int length, bool by_value, char align) {
  return construct_array(elements, count, type, length, by_value, align);
}

// A copy numbers the columns anew, without the gaps that dropped columns have left.
Datum renumber_key(TupleTableSlot* row) {
  Protection found;
  read_columns(row, &found);
  const Oid table = DatumGetObjectId(row->tts_values[column_relation]);
  Datum numbers[most_key_columns];
  for (int i = 0; i < found.columns; ++i) {
    const AttrNumber number = get_attnum(table, NameStr(found.column[i]));
    numbers[i] = Int16GetDatum(number != InvalidAttrNumber ? number : found.attribute[i]);
  }
  return PointerGetDatum(make_array(numbers, found.columns, INT2OID, 2, true, TYPALIGN_SHORT));
}

// A publisher of another version may have put quotes elsewhere.
bool is_name_of(std::string_view stored, Oid table) {
  List* parts = NIL;
  return SplitIdentifierString(pnstrdup(stored.data(), stored.size()), '.', &parts) &&
         list_length(parts) == 2 &&
         strcmp(static_cast<const char*>(linitial(parts)),
                get_namespace_name(get_rel_namespace(table))) == 0 &&
         strcmp(static_cast<const char*>(lsecond(parts)), get_rel_name(table)) == 0;
}

}  // namespace

bool is_of_dropped_table(const OwnTable& own, TupleTableSlot* row) {
  slot_getallattrs(row);
  const Oid table = DatumGetObjectId(row->tts_values[column_relation]);
  if (get_rel_name(table) == nullptr) {
    return true;
  }
  const bool of_settings = &own == &relations().protected_setting;
  const int column = of_settings ? settings_protected_as_column : int{column_protected_as};
  if (is_name_of(bytes_at(row, column), table)) {
    return false;
  }
  const bool known = find_current_row(
      own, [&](IndexScan* scan) { scan->equal_oid(table); }, [](TupleTableSlot*) {});
  return known || !OidIsValid(get_trigger_oid(table, "fence_rows", true));  // else renamed
}

void read_protection(Oid table, Protection* found) {
  IndexScan scan(relations().protected_table);
  scan.equal_oid(table);
  scan.begin(SnapshotSelf);
  const char* protected_as = nullptr;
  if (scan.next()) {
    read_row(scan.row(), found);
    protected_as = kept(scan.row(), column_protected_as).data();
  }
  scan.end();
  if (protected_as != nullptr) {
    found->settings = read_protection_settings(table, protected_as);
  }
}

void write_protection(Oid table, const Protection& protection) {
  Datum names[most_key_columns];
  Datum numbers[most_key_columns];
  const int count = protection.columns;
  for (int i = 0; i < count; ++i) {
    names[i] = CStringGetTextDatum(NameStr(protection.column[i]));
    numbers[i] = Int16GetDatum(protection.attribute[i]);
  }
  Datum values[column_count] = {};
  bool nulls[column_count] = {};
  values[column_relation] = ObjectIdGetDatum(table);
  values[column_namespace] = text_datum(protection.ns);
  values[column_key_columns] =
      PointerGetDatum(make_array(names, count, TEXTOID, -1, false, TYPALIGN_INT));
  values[column_key] = text_datum(protection.key);
  nulls[column_key] = protection.key.empty();
  values[column_authority] = CStringGetTextDatum(authority_name(protection.authority));
  values[column_subscriber] = CStringGetTextDatum(subscriber_name(protection.subscriber));
  values[column_protected_as] = CStringGetTextDatum(qualified_name(table));
  values[column_key_attributes] =
      PointerGetDatum(make_array(numbers, count, INT2OID, 2, true, TYPALIGN_SHORT));
  values[column_install] = own_install();
  Relation registry = open_table(relations().protected_table, RowExclusiveLock);
  store_row(registry, protection.row, values, nulls);
  CacheInvalidateRelcache(registry);
  table_close(registry, NoLock);
  if (ItemPointerIsValid(&protection.settings.row)) {
    ProtectionSettings renamed = protection.settings;
    renamed.protected_as = qualified_name(table);
    write_protection_settings(table, renamed);
  }
}

void remove_protection(const Protection& protection) {
  remove_protection_settings(protection.settings);
  RowWriter registry(relations().protected_table);
  registry.remove(protection.row);
  registry.end();
  CacheInvalidateRelcacheByRelid(relations().protected_table.table);
}

List* list_dropped_namesakes(Oid table) {
  List* found = NIL;
  Relation registry = open_table(relations().protected_table, AccessShareLock);
  TupleTableSlot* row = table_slot_create(registry, nullptr);
  TableScanDesc scan = compat::begin_table_scan(registry, SnapshotSelf);
  while (table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    slot_getallattrs(row);
    const Oid other = DatumGetObjectId(row->tts_values[column_relation]);
    if (get_rel_name(other) == nullptr && is_name_of(bytes_at(row, column_protected_as), table)) {
      found = lappend_oid(found, other);
    }
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
  table_close(registry, AccessShareLock);
  return found;
}

void adopt_protections() {
  Relation registry = open_table(relations().protected_table, RowExclusiveLock);
  TupleTableSlot* row = table_slot_create(registry, nullptr);
  TableScanDesc scan = compat::begin_table_scan(registry, SnapshotSelf);
  while (table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    slot_getallattrs(row);
    if (is_restored(row)) {  // no more, once it is stored
      row->tts_values[column_install] = own_install();
      row->tts_values[column_key_attributes] = renumber_key(row);
      store_row(registry, row->tts_tid, row->tts_values, row->tts_isnull);
    }
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
  CacheInvalidateRelcache(registry);
  table_close(registry, NoLock);
}

bool has_table_in_space(std::string_view ns) {
  bool found = false;
  Relation registry = open_table(relations().protected_table, AccessShareLock);
  TupleTableSlot* row = table_slot_create(registry, nullptr);
  TableScanDesc scan = compat::begin_table_scan(registry, SnapshotSelf);
  while (!found && table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    found = bytes_at(row, column_namespace) == ns &&
            bytes_at(row, column_authority) != authority_name(Authority::epoch);
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
  table_close(registry, AccessShareLock);
  return found;
}

List* list_protected() {
  List* found = NIL;
  Relation registry = open_table(relations().protected_table, AccessShareLock);
  TupleTableSlot* row = table_slot_create(registry, nullptr);
  TableScanDesc scan = compat::begin_table_scan(registry, SnapshotSelf);
  while (table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    bool is_null = false;
    found = lappend_oid(found, DatumGetObjectId(slot_getattr(row, column_relation + 1, &is_null)));
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
  table_close(registry, AccessShareLock);
  return found;
}

}  // namespace fence

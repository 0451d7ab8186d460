#include "pg_ext/protect/protected_table.h"

#include "pg_ext/base/compat.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/shard/shard_store.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/table/relations.h"

extern "C" {
#include "catalog/partition.h"
#include "utils/inval.h"
}

namespace fence {

namespace {

HTAB* known = nullptr;  // by the table's oid
uint64_t changes = 1;   // of tables that stand there

// Counts and nothing else: it may come in the middle of a look-up.
void on_table_change(Datum, Oid table) {
  if (table == InvalidOid || hash_search(known, &table, HASH_FIND, nullptr) != nullptr) {
    ++changes;
  }
}

void make_known() {
  known = make_table_cache("fence protected tables", sizeof(ProtectedTable));
  CacheRegisterRelcacheCallback(on_table_change, 0);
}

// The nearest that has a row, going up from the table.
Oid read_nearest(Relation table, Protection* found) {
  Oid nearest = RelationGetRelid(table);
  read_protection(nearest, found);
  if (found->exists || !table->rd_rel->relispartition) {
    return nearest;
  }
  const List* ancestors = get_partition_ancestors(nearest);
  for (int i = 0; i < list_length(ancestors) && !found->exists; ++i) {
    nearest = list_nth_oid(ancestors, i);
    read_protection(nearest, found);
  }
  return nearest;
}

[[noreturn]] void raise_lost_key(Relation table, const char* column, const char* what) {
  Refusal refusal;
  refusal.reason = &reasons::lost_key;
  refusal.fault = psprintf("key column %s of table %s %s", quote_identifier(column),
                           quote_identifier(RelationGetRelationName(table)), what);
  raise_error(refusal);
}

void take_columns(Relation table, const Protection& protection, ProtectedTable* entry) {
  for (int i = 0; i < protection.columns; ++i) {
    const char* name = NameStr(protection.column[i]);
    const AttrNumber attribute = find_column(table, name);
    if (attribute == InvalidAttrNumber) {
      raise_lost_key(table, name, "no longer exists");
    }
    const FormData_pg_attribute* column = TupleDescAttr(RelationGetDescr(table), attribute - 1);
    const char* fault = judge_key_column(table, attribute);
    if (fault != nullptr) {
      raise_lost_key(table, name, fault);
    }
    entry->attribute[i] = attribute;
    entry->type[i] = column->atttypid;
  }
  entry->columns = protection.columns;
}

// A virtual generated column has no value to compare, so a generated column counts as missing.
void take_settings(Relation table, const ProtectionSettings& settings, ProtectedTable* entry) {
  entry->inserts = settings.inserts;
  entry->mode = settings.mode;
  entry->frees_columns = settings.lists_columns;
  if (!settings.lists_columns) {
    return;
  }
  const size_t most = sizeof(AttrNumber) * static_cast<size_t>(entry->columns + settings.columns);
  auto* numbers = static_cast<AttrNumber*>(palloc(most));
  size_t count = 0;
  for (int i = 0; i < entry->columns; ++i) {
    numbers[count++] = entry->attribute[i];
  }
  for (int i = 0; i < settings.columns && layer(Layer::owned_columns); ++i) {
    const AttrNumber attribute = find_column(table, settings.column[i]);
    if (attribute != InvalidAttrNumber &&
        TupleDescAttr(RelationGetDescr(table), attribute - 1)->attgenerated == '\0') {
      numbers[count++] = attribute;
    } else if (layer(Layer::missing_column)) {
      entry->frees_columns = false;
    }
  }
  entry->owned_numbers.set({reinterpret_cast<const char*>(numbers), count * sizeof *numbers});
}

void take_space(ProtectedTable* entry) {
  entry->shards = 0;
  entry->space_text.set({});
  // Where it is being restored, the space may be still to come.
  const bool by_shard = entry->authority == Authority::shard || entry->authority == Authority::any;
  if (entry->is_protected && !entry->restored && by_shard) {
    entry->space_text.set(shard_space_of(entry->ns()));
    entry->shards = entry->space().empty() ? 0 : shards_of_space(entry->space());
  }
}

void look_up(Relation table, ProtectedTable* entry) {
  entry->generation = 0;  // an error leaves it so
  const uint64_t before = protection_generation();
  Protection found;
  entry->root = read_nearest(table, &found);
  entry->is_protected = found.exists;
  entry->restored = found.restored;
  entry->authority = found.authority;
  entry->subscriber = found.subscriber;
  take_columns(table, found, entry);
  take_settings(table, found.settings, entry);
  entry->ns_text.set(found.ns);
  entry->key_text.set(found.key);
  take_space(entry);
  entry->generation = before;
}

bool is_deterministic(Oid collation) {
  return !OidIsValid(collation) || get_collation_isdeterministic(collation);
}

}  // namespace

// Bytes that were outgrown are not freed, since a caller may still look at them.
void KeptText::set(std::string_view text) {
  if (text.size() > room_) {
    bytes_ = static_cast<char*>(MemoryContextAlloc(CacheMemoryContext, text.size()));
    room_ = static_cast<uint32_t>(text.size());
  }
  size_ = static_cast<uint32_t>(text.size());
  if (bytes_ != nullptr && size_ > 0) {
    std::memcpy(bytes_, text.data(), size_);
  }
}

AttrNumber find_column(Relation table, const char* name) {
  TupleDescData* columns = RelationGetDescr(table);
  for (int i = 0; i < columns->natts; ++i) {
    const FormData_pg_attribute* column = TupleDescAttr(columns, i);
    if (!column->attisdropped && strcmp(NameStr(column->attname), name) == 0) {
      return column->attnum;
    }
  }
  return InvalidAttrNumber;
}

// Two texts that such a collation calls equal are one key to an index and two to Fence.
const char* judge_key_column(Relation table, AttrNumber attribute) {
  const FormData_pg_attribute* column = TupleDescAttr(RelationGetDescr(table), attribute - 1);
  if (column->attgenerated != '\0' && column->attgenerated != ATTRIBUTE_GENERATED_STORED) {
    return "is a virtual generated column";  // from version 18 on it may be computed when it is
                                             // read
  }
  switch (column->atttypid) {
    case INT2OID:
    case INT4OID:
    case INT8OID:
    case UUIDOID:
    case BOOLOID:
      break;
    case TEXTOID:
    case VARCHAROID:
      if (!is_deterministic(column->attcollation)) {
        return "has a nondeterministic collation";
      }
      break;
    default:
      return "is not of type smallint, integer, bigint, text, varchar, uuid or boolean";
  }
  if (compat::is_never_null(table, attribute)) {
    return nullptr;
  }
  return column->attnotnull ? "has a NOT NULL constraint that is not validated" : "allows NULL";
}

uint64_t protection_generation() { return settings_generation() + changes; }

const ProtectedTable* find_protected(Relation table) {
  relations();  // brings news, and watches for them
  if (known == nullptr) {
    make_known();
  }
  const Oid oid = RelationGetRelid(table);
  bool existed = false;
  auto* entry = static_cast<ProtectedTable*>(hash_search(known, &oid, HASH_ENTER, &existed));
  if (!existed) {
    *entry = ProtectedTable();
    entry->table = oid;
  }
  if (!is_current(Layer::cache_protection, entry->generation, protection_generation())) {
    look_up(table, entry);
  }
  return entry;
}

}  // namespace fence

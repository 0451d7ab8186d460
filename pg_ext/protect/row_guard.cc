// The triggers on protected tables: no row is changed unless the transaction has asserted its
// key. AFTER each row, so that what is judged is what is stored, whatever other triggers did.
#include "core/base/layer.h"
#include "core/hash/ring_hash.h"
#include "core/protect/protection.h"
#include "core/shard/shard.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/call/evidence.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/protect/protected_table.h"
#include "pg_ext/protect/unasserted.h"
#include "pg_ext/shard/shard_store.h"
#include "pg_ext/state/subscription.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "commands/trigger.h"
#include "replication/logicalworker.h"
#include "utils/acl.h"
#include "utils/datum.h"
#include "utils/guc.h"
#include "utils/syscache.h"
#include "utils/uuid.h"
}

namespace fence {

// The key that a row of a protected table belongs to.

// Holds the bytes of one row's key, as far as they do not stand in the row.
class RowKey {
 public:
  // The key of the row, until this object or the row goes. See fault() first.
  std::string_view of(const ProtectedTable& table, TupleTableSlot* row);
  // Why it is no key, or nullptr.
  const char* fault() const { return fault_; }

 private:
  std::string_view part(const ProtectedTable& table, int i, TupleTableSlot* row);
  std::string_view text_of(Oid type, Datum value);

  const char* fault_ = nullptr;
  CompositeKey composite_;
  char buffer_[40];  // a number or a UUID
};

namespace {

size_t put_uuid(const pg_uuid_t* uuid, char* out) {
  constexpr char digits[] = "0123456789abcdef";
  size_t size = 0;
  for (int i = 0; i < UUID_LEN; ++i) {
    if (i == 4 || i == 6 || i == 8 || i == 10) {
      out[size++] = '-';
    }
    out[size++] = digits[uuid->data[i] >> 4];
    out[size++] = digits[uuid->data[i] & 0xf];
  }
  return size;
}

int64_t integer_of(Oid type, Datum value) {
  return type == INT2OID   ? DatumGetInt16(value)
         : type == INT4OID ? DatumGetInt32(value)
                           : DatumGetInt64(value);
}

}  // namespace

std::string_view RowKey::text_of(Oid type, Datum value) {
  switch (type) {
    case TEXTOID:
    case VARCHAROID:
      return bytes_of(value);
    case BOOLOID:
      return DatumGetBool(value) ? "true" : "false";
    case UUIDOID:
      return {buffer_, put_uuid(DatumGetUUIDP(value), buffer_)};
    default:
      return {buffer_, static_cast<size_t>(pg_lltoa(integer_of(type, value), buffer_))};
  }
}

std::string_view RowKey::part(const ProtectedTable& table, int i, TupleTableSlot* row) {
  bool is_null = false;
  const Datum value = slot_getattr(row, table.attribute[i], &is_null);
  if (is_null) {
    fault_ = "is NULL";
    return {};
  }
  return text_of(table.type[i], value);
}

std::string_view RowKey::of(const ProtectedTable& table, TupleTableSlot* row) {
  if (table.columns == 0) {
    return table.constant_key();
  }
  if (table.columns == 1) {
    const std::string_view text = part(table, 0, row);
    if (fault_ == nullptr && (text.empty() || text.size() > longest_key)) {
      fault_ = describe(text.empty() ? NameFault::empty : NameFault::key_too_long);
    }
    return text;
  }
  composite_ = CompositeKey();
  for (int i = 0; i < table.columns; ++i) {
    composite_.add(part(table, i, row));
  }
  const NameFault fault = composite_.fault();
  if (fault_ == nullptr && fault != NameFault::none) {
    fault_ = describe(fault);
  }
  return composite_.text();
}

// Whether both rows have the same values in the columns of the key; false where that takes more
// than a look at them.
bool is_same_key(const ProtectedTable& table, TupleTableSlot* left, TupleTableSlot* right) {
  for (int i = 0; i < table.columns; ++i) {
    bool left_is_null = false;
    bool right_is_null = false;
    const Datum a = slot_getattr(left, table.attribute[i], &left_is_null);
    const Datum b = slot_getattr(right, table.attribute[i], &right_is_null);
    const FormData_pg_attribute* column =
        TupleDescAttr(left->tts_tupleDescriptor, table.attribute[i] - 1);
    if (left_is_null || right_is_null || !datumIsEqual(a, b, column->attbyval, column->attlen)) {
      return false;
    }
  }
  return true;
}

namespace {

// Compares bytes, because an operator may call different values equal, and some types have none.
// Values are detoasted only if their stored forms differ.
bool changes_owned_column(const ProtectedTable& table, TupleTableSlot* before,
                          TupleTableSlot* after) {
  for (int i = 0; i < table.owned_count(); ++i) {
    const AttrNumber attribute = table.owned()[i];
    bool was_null = false;
    bool is_null = false;
    const Datum a = slot_getattr(before, attribute, &was_null);
    const Datum b = slot_getattr(after, attribute, &is_null);
    const FormData_pg_attribute* column = TupleDescAttr(before->tts_tupleDescriptor, attribute - 1);
    if (was_null != is_null || (!is_null && !datumIsEqual(a, b, column->attbyval, column->attlen) &&
                                !datum_image_eq(a, b, column->attbyval, column->attlen))) {
      return true;
    }
  }
  return false;
}

const Reason not_this_way = {
    Code::configuration,
    "this function can only be called by the triggers that fence_protect creates",
    "call fence_protect instead of creating the trigger yourself"};

[[noreturn]] void raise_for(Relation table, Refusal refusal) {
  refusal.fault = RelationGetRelationName(table);
  raise_error(refusal, table);
}

// A restore may be loading the registry at this very moment, beside the rows, and fence_adopt may
// be about to end it: after that.
const ProtectedTable* look_again(Relation table) {
  hold_table_for(relations().protected_table.table, ShareLock, settings.commit_wait);
  return find_protected(table);
}

// An error may be caught, and the transaction go on.
void let_registry_go() {
  LOCKTAG tag;
  SET_LOCKTAG_RELATION(tag, MyDatabaseId, relations().protected_table.table);
  let_go(tag, ShareLock);
}

// As it was when the trigger was last called in this statement, or looked up.
const ProtectedTable* protection_of(FunctionCallInfo call, const TriggerData* trigger) {
  const auto* known = static_cast<const ProtectedTable*>(call->flinfo->fn_extra);
  const Oid table = RelationGetRelid(trigger->tg_relation);
  if (known == nullptr || known->table != table || known->generation != protection_generation()) {
    known = find_protected(trigger->tg_relation);
    call->flinfo->fn_extra = const_cast<ProtectedTable*>(known);
  }
  if (!known->is_protected) {
    known = look_again(trigger->tg_relation);
    let_registry_go();
  }
  if (!known->is_protected) {
    raise_for(trigger->tg_relation, about({}, reasons::not_registered));
  }
  return known;
}

// What arrives by replication was checked where it comes from, if the table's owner says so.
bool is_applied(const ProtectedTable& table) {
  return table.subscriber == Subscriber::apply && IsLogicalWorker();
}

// The owner of a shard need not claim its keys, so an older claim of one stands unopposed. Where
// either opens a row, the claim counts while its owner has the shard, too; also at commit.
void check_has_shard(const ProtectedTable& table, std::string_view key, int shard,
                     const Claimant& claimant) {
  RecordName name = shard_name(table.space(), shard);
  name.kind = Kind::shard_of_key;
  if (is_asserted_by(name, claimant)) {
    return;  // and judged again at commit
  }
  Refusal refusal = judge_stored_shard(table.space(), shard, claimant);
  if (refusal.refused()) {
    refusal.ns = table.ns();
    refusal.key = key;
    refuse(refusal);
  }
  assert_owner(name, claimant, Mode::required);
}

bool is_insert_by_owner(const TriggerData* trigger) {
  return TRIGGER_FIRED_BY_INSERT(trigger->tg_event) &&
         compat::owns_relation(RelationGetRelid(trigger->tg_relation), GetUserId());
}

// A partition gets its trigger with the partitioned table, which a dump does not order after the
// registry's rows or after the partition's. Every dump switches check_function_bodies off, which
// tells its session from an application that writes to a schema-only copy.
bool is_restore_before_registry(const TriggerData* trigger) {
  return !check_function_bodies && is_insert_by_owner(trigger) &&
         !find_protected(trigger->tg_relation)->is_protected;
}

// pg_restore -j makes triggers while it still loads rows. As long as nobody has adopted the copy,
// the owner of the table, who could drop the triggers, brings back what is missing, as into Fence's
// own tables. It changes none. fence_adopt waits for it, and no row is let in behind that.
bool is_restore(const TriggerData* trigger, const ProtectedTable& table) {
  return table.restored && is_insert_by_owner(trigger) &&
         look_again(trigger->tg_relation)->restored;
}

bool is_open(const ProtectedTable& table, std::string_view key) {
  const int shard = table.shards > 0 ? shard_of(key, table.shards) : 0;
  if (table.shards > 0 && is_shard_asserted(table.space(), shard)) {
    return true;
  }
  const bool by_delegation =
      table.authority == Authority::delegation || table.authority == Authority::any;
  if (by_delegation && is_lock_asserted(table.ns(), key)) {
    return true;
  }
  const bool by_epoch = table.authority == Authority::epoch || table.authority == Authority::any;
  const bool outside_space = table.authority == Authority::any && table.shards == 0;
  const Claimant* by = by_epoch ? find_asserted(table.ns(), key, outside_space) : nullptr;
  if (by != nullptr && table.shards > 0 && layer(Layer::row_check)) {
    check_has_shard(table, key, shard, *by);
  }
  return by != nullptr;
}

const Reason& why_not_open(const ProtectedTable& table) {
  if (IsLogicalWorker()) {
    return reasons::not_replicated;
  }
  if (table.authority == Authority::delegation) {
    return reasons::delegation_not_asserted;
  }
  if (table.authority != Authority::shard) {
    return reasons::not_asserted;
  }
  return table.shards > 0 ? reasons::shard_not_asserted : reasons::no_space_of_table;
}

bool may_session_read_rows(Oid oid) {
  HeapTuple table = SearchSysCache1(RELOID, ObjectIdGetDatum(oid));
  if (!HeapTupleIsValid(table)) {
    return false;
  }
  const bool has_row_security = reinterpret_cast<Form_pg_class>(GETSTRUCT(table))->relrowsecurity;
  ReleaseSysCache(table);
  return !has_row_security && pg_class_aclcheck(oid, GetOuterUserId(), ACL_SELECT) == ACLCHECK_OK;
}

// Omits the row's key if the session's role could not have read it. That role counts because a
// cascade runs as the table's owner.
Refusal for_session(const ProtectedTable& table, Refusal refusal) {
  if (layer(Layer::key_hidden) && !may_session_read(table.ns()) &&
      !may_session_read_rows(table.root)) {
    refusal.key = {};
  }
  return refusal;
}

// Whether a write without an assertion may go on. If it is reported, then with that warning.
bool passes(const TriggerData* trigger, const ProtectedTable& table, Refusal warning) {
  UnassertedWrite write;
  write.overridden = is_overridden(table.root);
  write.is_insert = TRIGGER_FIRED_BY_INSERT(trigger->tg_event);
  write.has_valid_key = !warning.key.empty();
  const Outcome outcome = judge_unasserted(write, table.inserts, table.mode);
  if (outcome == Outcome::reported && note_warned_write(table.root)) {
    warning.fault = get_rel_name(table.root);
    raise_warning(for_session(table, warning));
  }
  return outcome != Outcome::refused;
}

void check_key(const TriggerData* trigger, const ProtectedTable& table, TupleTableSlot* row) {
  RowKey row_key;
  const std::string_view key = row_key.of(table, row);
  if (row_key.fault() != nullptr) {
    if (!passes(trigger, table, about({table.ns(), {}}, reasons::warned_bad_key))) {
      Refusal refusal = about({table.ns(), {}}, reasons::bad_row_key);
      refusal.fault = row_key.fault();
      raise_error(refusal);
    }
    return;
  }
  if (is_open(table, key) || !layer(Layer::row_check) ||
      passes(trigger, table, about({table.ns(), key}, reasons::warned_write))) {
    return;
  }
  Refusal refusal = about({table.ns(), key}, why_not_open(table));
  if (table.authority == Authority::shard && table.shards > 0) {
    refusal.space = table.space();
    refusal.shard = shard_of(key, table.shards);
  }
  note_refusal(refusal);
  raise_for(trigger->tg_relation, for_session(table, refusal));
}

void check_row(const TriggerData* trigger, const ProtectedTable& table) {
  const bool updates = TRIGGER_FIRED_BY_UPDATE(trigger->tg_event);
  if (updates && table.frees_columns &&
      !changes_owned_column(table, trigger->tg_trigslot, trigger->tg_newslot)) {
    return;
  }
  check_key(trigger, table, trigger->tg_trigslot);
  if (updates && layer(Layer::moved_row) &&
      !is_same_key(table, trigger->tg_trigslot, trigger->tg_newslot)) {
    check_key(trigger, table, trigger->tg_newslot);
  }
}

const TriggerData* trigger_of(FunctionCallInfo call) {
  if (!CALLED_AS_TRIGGER(call)) {
    raise_error(not_this_way);
  }
  return reinterpret_cast<const TriggerData*>(call->context);
}

}  // namespace

// AFTER INSERT, UPDATE and DELETE of each row.
// A statement trigger on the parent would miss rows that are written directly to a partition.
FENCE_FUNCTION(fence_pg_check_row) {
  const TriggerData* trigger = trigger_of(fcinfo);
  if (!TRIGGER_FIRED_AFTER(trigger->tg_event) || !TRIGGER_FIRED_FOR_ROW(trigger->tg_event)) {
    raise_error(not_this_way);
  }
  check_not_doomed();
  if (is_mirroring() || is_restore_before_registry(trigger)) {
    return compat::null_pointer;
  }
  const ProtectedTable* table = protection_of(fcinfo, trigger);
  if (!is_applied(*table) && !is_restore(trigger, *table)) {
    check_row(trigger, *table);
  }
  return compat::null_pointer;
}

// BEFORE TRUNCATE.
FENCE_FUNCTION(fence_pg_refuse_truncate) {
  const TriggerData* trigger = trigger_of(fcinfo);
  if (!TRIGGER_FIRED_BY_TRUNCATE(trigger->tg_event)) {
    raise_error(not_this_way);
  }
  if (is_mirroring()) {
    return compat::null_pointer;
  }
  const ProtectedTable* table = protection_of(fcinfo, trigger);
  // A replicated TRUNCATE passes like any applied change. Refusing it would stop the subscription.
  if (!is_applied(*table) && layer(Layer::truncate_check) &&
      !passes(trigger, *table, about({table->ns(), {}}, reasons::warned_truncate))) {
    note_refusal(about({table->ns(), {}}, reasons::no_truncate));
    raise_for(trigger->tg_relation, about({}, reasons::no_truncate));
  }
  return compat::null_pointer;
}

}  // namespace fence

#include "pg_ext/engine/open_indexes.h"

#include "pg_ext/base/compat.h"
#include "pg_ext/engine/leaf_insert.h"

extern "C" {
#include "access/nbtree.h"
#include "catalog/index.h"
#include "catalog/pg_am.h"
}

namespace fence {

void OpenIndexes::open(Relation table) {
  const List* oids = RelationGetIndexList(table);
  table_ = table;
  count_ = list_length(oids);
  all_ = static_cast<Index*>(palloc(sizeof *all_ * count_));
  for (int i = 0; i < count_; ++i) {
    Relation index = index_open(list_nth_oid(oids, i), RowExclusiveLock);
    const bool is_btree = index->rd_rel->relam == BTREE_AM_OID;
    all_[i] = {index, is_btree ? nullptr : BuildIndexInfo(index)};
    if (is_btree) {
      compare_quickly(index);
    }
  }
}

bool OpenIndexes::add(const RecordName& name, ItemPointer place, const Datum* values) const {
  bool conflict = false;
  for (int i = 0; i < count_; ++i) {
    const FormData_pg_index* form = all_[i].relation->rd_index;
    if (!form->indisready) {
      continue;
    }
    const bool unique = form->indisunique;
    Datum key[INDEX_MAX_KEYS];
    bool nulls[INDEX_MAX_KEYS] = {};
    for (int column = 0; column < form->indnatts; ++column) {
      key[column] = values[form->indkey.values[column] - 1];
    }
    const bool alone =
        (form->indisprimary && insert_into_leaf(table_, all_[i].relation, name, key, *place)) ||
        index_insert(all_[i].relation, key, nulls, place, table_,
                     unique ? UNIQUE_CHECK_PARTIAL : UNIQUE_CHECK_NO, false, all_[i].info);
    conflict = conflict || (unique && !alone);
  }
  return conflict;
}

void OpenIndexes::end() const {
  for (int i = 0; i < count_; ++i) {
    if (all_[i].info != nullptr) {
      compat::end_inserts(all_[i].relation, all_[i].info);
    }
    index_close(all_[i].relation, NoLock);
  }
}

namespace {

// Answers as bttextcmp does. That unpacks both texts and looks up what its collation means for
// each of the thirty comparisons of an insert: a fifth of what an entry of a batch costs.
Datum compare_texts(FunctionCallInfo call) {
  const char* left = DatumGetPointer(call->args[0].value);
  const char* right = DatumGetPointer(call->args[1].value);
  const auto is_plain = [](const char* one) {
    return VARATT_IS_SHORT(one) ? !VARATT_IS_EXTERNAL(one) : !VARATT_IS_COMPRESSED(one);
  };
  if (call->fncollation != C_COLLATION_OID || !is_plain(left) || !is_plain(right)) {
    return bttextcmp(call);
  }
  const auto size_of = [](const char* one) {
    return static_cast<int>(VARATT_IS_SHORT(one) ? VARSIZE_SHORT(one) - VARHDRSZ_SHORT
                                                 : VARSIZE(one) - VARHDRSZ);
  };
  const int left_size = size_of(left);
  const int right_size = size_of(right);
  const int order = std::memcmp(VARDATA_ANY(left), VARDATA_ANY(right), Min(left_size, right_size));
  return Int32GetDatum(order != 0 ? order : left_size - right_size);
}

Datum match_texts(FunctionCallInfo call) {
  const char* left = DatumGetPointer(call->args[0].value);
  const char* right = DatumGetPointer(call->args[1].value);
  const auto is_plain = [](const char* one) {
    return !VARATT_IS_EXTERNAL(one) && !VARATT_IS_COMPRESSED(one);
  };
  if (call->fncollation != C_COLLATION_OID || !is_plain(left) || !is_plain(right)) {
    return texteq(call);
  }
  return BoolGetDatum(std::string_view(VARDATA_ANY(left), VARSIZE_ANY_EXHDR(left)) ==
                      std::string_view(VARDATA_ANY(right), VARSIZE_ANY_EXHDR(right)));
}

}  // namespace

void match_quickly(ScanKey keys, int count) {
  for (ScanKey key = keys; key < keys + count; ++key) {
    if (key->sk_func.fn_oid == F_TEXTEQ) {
      key->sk_func.fn_addr = match_texts;
    }
  }
}

void compare_quickly(Relation btree) {
  for (AttrNumber column = 1; column <= IndexRelationGetNumberOfKeyAttributes(btree); ++column) {
    FmgrInfo* order = index_getprocinfo(btree, column, BTORDER_PROC);
    if (order->fn_oid == F_BTTEXTCMP) {
      order->fn_addr = compare_texts;
    }
  }
}

}  // namespace fence

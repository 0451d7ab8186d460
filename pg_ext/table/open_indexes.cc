#include "pg_ext/table/open_indexes.h"

#include "pg_ext/base/compat.h"

extern "C" {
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
  }
}

bool OpenIndexes::add(ItemPointer place, const Datum* values) const {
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

}  // namespace fence

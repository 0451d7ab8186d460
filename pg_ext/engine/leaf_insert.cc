#include "pg_ext/engine/leaf_insert.h"

#include "core/base/layer.h"
#include "pg_ext/engine/row_place.h"

extern "C" {
#include "access/nbtree.h"
#include "access/nbtxlog.h"
#include "access/xloginsert.h"
#include "storage/predicate.h"
}

namespace fence {

namespace {

// Before this is raised, compare add_to_page() with _bt_insertonpg() of the new major.
constexpr bool is_known_major = PG_VERSION_NUM < 190000;

// The name itself is for its record, and the next hash for its lease.
RecordName cached_as(const RecordName& name) { return {name.ns, name.key, name.hash + 2}; }

BTPageOpaque links_of(Page page) { return BTPageGetOpaque(page); }

// Of any page of the index: one that was remembered may have been deleted or used anew.
bool has_room(const BTInsertStateData& insert) {
  Page page = BufferGetPage(insert.buf);
  return !PageIsNew(page) && P_ISLEAF(links_of(page)) && !P_IGNORE(links_of(page)) &&
         !P_INCOMPLETE_SPLIT(links_of(page)) && PageGetFreeSpace(page) >= insert.itemsz &&
         insert.itemsz < BLCKSZ / 4;
}

// Strictly between two neighbours of a locked page, the key is nowhere else in the index, and
// whoever inserts it too must lock this page first.
bool belongs_at(Relation btree, const BTInsertStateData& insert, OffsetNumber offset) {
  Page page = BufferGetPage(insert.buf);
  const auto last = static_cast<OffsetNumber>(PageGetMaxOffsetNumber(page));
  const auto compare = [&](int other) {
    return _bt_compare(btree, insert.itup_key, page, static_cast<OffsetNumber>(other));
  };
  if (offset <= P_FIRSTDATAKEY(links_of(page)) || offset > last + 1) {
    return false;
  }
  return !layer(Layer::cache_leaf) ||
         (compare(offset - 1) > 0 &&
          (offset <= last ? compare(offset) < 0
                          : P_RIGHTMOST(links_of(page)) || compare(P_HIKEY) < 0));
}

void add_to_page(Relation btree, const BTInsertStateData& insert, OffsetNumber offset) {
  Page page = BufferGetPage(insert.buf);
  char* entry = reinterpret_cast<char*>(insert.itup);
  CheckForSerializableConflictIn(btree, nullptr, BufferGetBlockNumber(insert.buf));
  START_CRIT_SECTION();
  if (PageAddItem(page, entry, insert.itemsz, offset, false, false) == InvalidOffsetNumber) {
    elog(PANIC, "could not add an entry to index \"%s\"", RelationGetRelationName(btree));
  }
  MarkBufferDirty(insert.buf);
  if (RelationNeedsWAL(btree)) {
    xl_btree_insert record = {offset};
    XLogBeginInsert();
    XLogRegisterData(reinterpret_cast<char*>(&record), SizeOfBtreeInsert);
    XLogRegisterBuffer(0, insert.buf, REGBUF_STANDARD);
    XLogRegisterBufData(0, entry, static_cast<int>(IndexTupleSize(insert.itup)));
    const XLogRecPtr end = XLogInsert(RM_BTREE_ID, XLOG_BTREE_INSERT_LEAF);
    PageSetLSN(page, end);
  }
  END_CRIT_SECTION();
}

// Unlocks the page. offset: a guess.
bool try_page(Relation btree, const RecordName& name, BTInsertStateData* insert,
              OffsetNumber offset) {
  bool fits = has_room(*insert);
  if (fits && !belongs_at(btree, *insert, offset)) {
    insert->bounds_valid = false;
    offset = _bt_binsrch_insert(btree, insert);
    fits = belongs_at(btree, *insert, offset);
  }
  if (fits) {
    add_to_page(btree, *insert, offset);
    remember_place(cached_as(name),
                   place_at(BufferGetBlockNumber(insert->buf), OffsetNumberNext(offset)));
  }
  _bt_relbuf(btree, insert->buf);
  return fits;
}

}  // namespace

bool insert_into_leaf(Relation table, Relation btree, const RecordName& name, Datum* values,
                      const ItemPointerData& row) {
  if (!is_known_major) {
    return false;
  }
  bool nulls[INDEX_MAX_KEYS] = {};
  BTInsertStateData insert{};
  insert.itup = index_form_tuple(RelationGetDescr(btree), values, nulls);
  insert.itup->t_tid = row;
  insert.itemsz = MAXALIGN(IndexTupleSize(insert.itup));
  insert.itup_key = _bt_mkscankey(btree, insert.itup);
  insert.itup_key->scantid = nullptr;  // so that entries of other rows compare as equal
  const ItemPointerData guess = recall_place(cached_as(name));
  bool done = false;
  if (ItemPointerIsValid(&guess) && has_page(btree, ItemPointerGetBlockNumber(&guess))) {
    insert.buf = ReadBuffer(btree, ItemPointerGetBlockNumber(&guess));
    _bt_lockbuf(btree, insert.buf, BT_WRITE);
    done = try_page(btree, name, &insert, ItemPointerGetOffsetNumber(&guess));
  }
  if (!done) {
    _bt_freestack(compat::lock_leaf(table, btree, insert.itup_key, &insert.buf));
    done = try_page(btree, name, &insert, InvalidOffsetNumber);
  }
  pfree(insert.itup_key);
  pfree(insert.itup);
  return done;
}

}  // namespace fence

#include "pg_ext/table/row_place.h"

#include "core/base/layer.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
}

namespace fence {

namespace {

struct KnownPlace {
  ItemPointerData place;
  uint16 tag;  // more bits of the hash: spares the look at a page of another name
};
// The places that a name can have: one cache line.
struct alignas(64) Bucket {
  KnownPlace places[8];
};
// 4 MB, of which a session has only the pages that it has used.
constexpr size_t bucket_count = 65536;
Bucket known[bucket_count];
size_t places_used = 0;

uint16 tag_of(uint64_t hash) { return static_cast<uint16>(hash >> 48); }

// The place with the tag, else the first unused one; nullptr: others have them all.
KnownPlace* find_place(uint64_t hash) {
  for (KnownPlace& one : known[hash % bucket_count].places) {
    if (one.tag == tag_of(hash) || !ItemPointerIsValid(&one.place)) {
      return &one;
    }
  }
  return nullptr;
}

void keep(KnownPlace* one, uint64_t hash, const ItemPointerData& place) {
  places_used += ItemPointerIsValid(&one->place) ? 0 : 1;
  *one = {place, tag_of(hash)};
}

// A row that is still at hand keeps its page pinned, so it has not moved: its header tells.
bool fetch(Relation table, ItemPointer place, TupleTableSlot* row) {
  Snapshot now = layer(Layer::cache_version) ? SnapshotSelf : SnapshotAny;
  return !TTS_EMPTY(row) && ItemPointerEquals(&row->tts_tid, place)
             ? table_tuple_satisfies_snapshot(table, row, now)
             : table_tuple_fetch_row_version(table, place, now, ExecClearTuple(row));
}

// While an old snapshot keeps the dead versions of a row, the index leads to the oldest of
// thousands; from here it is a few steps to the newest.
bool fetch_successor(Relation table, ItemPointer place, TupleTableSlot* row) {
  TableScanDesc scan = table_beginscan_tid(table, SnapshotSelf);
  table_tuple_get_latest_tid(scan, place);
  table_endscan(scan);
  return fetch(table, place, row);
}

// Dead versions go, so that the next one finds room beside them and needs no index entry. Scans do
// that on their way; who knows the place does not come by.
void make_room(Relation table, BlockNumber page) {
  const Buffer buffer = ReadBuffer(table, page);
  compat::prune_page(table, buffer);
  ReleaseBuffer(buffer);
}

// To ask for the size is a system call. The server keeps the last answer until the file is cut
// short or exchanged, which the lock of the relation has brought word of.
bool has_page(Relation relation, BlockNumber page) {
  const BlockNumber at_least = RelationGetSmgr(relation)->smgr_cached_nblocks[MAIN_FORKNUM];
  return (at_least != InvalidBlockNumber && page < at_least) ||
         page < RelationGetNumberOfBlocks(relation) || !layer(Layer::cache_page);
}

}  // namespace

ItemPointerData recall_place(const RecordName& name) {
  const KnownPlace* one = find_place(name.hash);
  return one == nullptr ? ItemPointerData() : one->place;
}

void remember_place(const RecordName& name, const ItemPointerData& place) {
  if (place.ip_posid == InvalidOffsetNumber) {
    return;
  }
  KnownPlace* one = find_place(name.hash);
  keep(one != nullptr ? one : &known[name.hash % bucket_count].places[tag_of(name.hash) % 8],
       name.hash, place);
}

// Not for a session with few keys, whose memory it would fill, nor where most would be pushed out.
void remember_neighbours(Relation table, const ItemPointerData& place) {
  constexpr size_t few = 512;
  if (places_used < few || places_used > bucket_count * 4) {
    return;
  }
  const BlockNumber block = ItemPointerGetBlockNumber(&place);
  const Buffer buffer = ReadBuffer(table, block);
  LockBuffer(buffer, BUFFER_LOCK_SHARE);
  Page page = BufferGetPage(buffer);
  const auto last = static_cast<OffsetNumber>(PageGetMaxOffsetNumber(page));
  for (OffsetNumber offset = FirstOffsetNumber; offset <= last; ++offset) {
    ItemId item = PageGetItemId(page, offset);
    HeapTupleData row{};
    row.t_data = reinterpret_cast<HeapTupleHeader>(page + ItemIdGetOffset(item));
    if (!ItemIdIsNormal(item) || (row.t_data->t_infomask & HEAP_XMAX_INVALID) == 0) {
      continue;
    }
    bool is_null = false;
    const uint64_t hash = DatumGetUInt64(heap_getattr(&row, 3, RelationGetDescr(table), &is_null));
    KnownPlace* one = find_place(hash);
    if (one != nullptr && !ItemPointerIsValid(&one->place)) {
      ItemPointerData neighbour = place;
      neighbour.ip_posid = offset;
      keep(one, hash, neighbour);
    }
  }
  UnlockReleaseBuffer(buffer);
}

bool fetch_from_place(Relation table, ItemPointerData place, TupleTableSlot* row) {
  return ItemPointerIsValid(&place) && has_page(table, ItemPointerGetBlockNumber(&place)) &&
         (fetch(table, &place, row) || fetch_successor(table, &place, row));
}

bool fetch_from_place(Relation table, const RecordName& name, ItemPointerData place,
                      TupleTableSlot* row) {
  if (!fetch_from_place(table, place, row)) {
    return false;
  }
  slot_getallattrs(row);
  return (bytes_at(row, 1) == name.key && bytes_at(row, 0) == name.ns) || !layer(Layer::cache_name);
}

bool may_have_row(const OwnTable& own, const RecordName& name) {
  Relation table = open_table(own, AccessShareLock);
  bool found = false;
  if (has_page(table, 0)) {
    ScanKeyData keys[2];
    ScanKeyInit(&keys[0], 1, BTEqualStrategyNumber, F_TEXTEQ, text_datum(name.ns));
    ScanKeyInit(&keys[1], 2, BTEqualStrategyNumber, F_TEXTEQ, text_datum(name.key));
    Relation index = index_open(own.key, AccessShareLock);
    IndexScanDesc scan = compat::begin_index_scan(table, index, SnapshotAny, 2);
    index_rescan(scan, keys, 2, nullptr, 0);
    found = index_getnext_tid(scan, ForwardScanDirection) != nullptr;
    index_endscan(scan);
    index_close(index, AccessShareLock);
  }
  table_close(table, NoLock);
  return found;
}

ItemPointerData store_at_place(Relation table, ItemPointerData replaced, Datum* values,
                               bool* nulls) {
  ItemPointerData new_place{};
  if (ItemPointerIsValid(&replaced)) {
    make_room(table, ItemPointerGetBlockNumber(&replaced));
    if (replace_row(table, replaced, values, nulls, &new_place)) {
      return new_place;
    }
  }
  store_row(table, replaced, values, nulls);  // which says why it cannot be replaced
  return new_place;
}

}  // namespace fence

#include "pg_ext/engine/row_image.h"

#include "pg_ext/engine/relations.h"

extern "C" {
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
}

namespace fence {

void RowImage::take(Relation table, TupleTableSlot* row, const RecordName& name) {
  const auto* slot = reinterpret_cast<BufferHeapTupleTableSlot*>(row);
  const char* begin = reinterpret_cast<char*>(slot->base.tuple->t_data);
  const size_t size = slot->base.tuple->t_len;
  const auto is_inside = [&](std::string_view text) {
    return text.data() > begin && text.data() < begin + size;
  };
  size_ = 0;
  if (size > sizeof bytes_ || !is_inside(name.ns) || !is_inside(name.key)) {
    return;
  }
  // The header may be written to meanwhile, so it is the copy that is judged.
  std::memcpy(bytes_, begin, size);
  uint16 flags = 0;
  std::memcpy(&flags, bytes_ + offsetof(HeapTupleHeaderData, t_infomask), sizeof flags);
  constexpr uint16 settled = HEAP_XMIN_COMMITTED | HEAP_XMAX_INVALID;
  if ((flags & settled) != settled && layer(Layer::cache_settled)) {
    return;
  }
  generation_ = settings_generation();
  name_.ns = {bytes_ + (name.ns.data() - begin), name.ns.size()};
  name_.key = {bytes_ + (name.key.data() - begin), name.key.size()};
  table_ = RelationGetRelid(table);
  file_ = compat::file_of(table);
  buffer_ = slot->buffer;
  place_ = row->tts_tid;
  size_ = size;
}

bool RowImage::stands_in_buffer() const {
  if (!ReadRecentBuffer(file_, MAIN_FORKNUM, ItemPointerGetBlockNumber(&place_), buffer_)) {
    return false;
  }
  LockBuffer(buffer_, BUFFER_LOCK_SHARE);
  Page page = BufferGetPage(buffer_);
  const OffsetNumber offset = ItemPointerGetOffsetNumber(&place_);
  ItemId item = PageGetItemId(page, offset);
  const bool same = offset <= PageGetMaxOffsetNumber(page) && ItemIdIsNormal(item) &&
                    ItemIdGetLength(item) == size_ &&
                    std::memcmp(PageGetItem(page, item), bytes_, size_) == 0;
  UnlockReleaseBuffer(buffer_);
  return same;
}

bool RowImage::is_present(const RecordName& name) const {
  if (size_ == 0 || name.key != name_.key || name.ns != name_.ns) {
    return false;
  }
  LockRelationOid(table_, AccessShareLock);  // brings the news of it
  return is_current(Layer::cache_file, generation_) &&
         (stands_in_buffer() || !layer(Layer::cache_image));
}

}  // namespace fence

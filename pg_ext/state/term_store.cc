#include "pg_ext/state/term_store.h"

#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <cstring>

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/engine/arguments.h"
#include "pg_ext/engine/relations.h"

extern "C" {
#include "access/generic_xlog.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "storage/bufmgr.h"
}

namespace fence {

namespace {

// The row is its key and then a Term, all bigint and never NULL (sql/pg/state/25-term.sql).
static_assert(sizeof(int64_t) + sizeof(Term) == term_columns * sizeof(int64_t), "as the table");

// These keep a file's birth time with the file. Overlay, network and FUSE file systems may report
// another after a remount, which must not look like a copy.
bool keeps_birth_times(uint32_t file_system) {
  constexpr uint32_t zfs = 0x2fc12fc1;
  return file_system == EXT4_SUPER_MAGIC || file_system == XFS_SUPER_MAGIC ||
         file_system == BTRFS_SUPER_MAGIC || file_system == F2FS_SUPER_MAGIC ||
         file_system == TMPFS_MAGIC || file_system == zfs;
}

// The server only ever rewrites its control file in place, and no copy can set a birth time. The
// inode number would add nothing, and shrinking a file system changes it.
int64_t find_server() {
  struct statfs volume;
  struct statx file;
  if (statfs(XLOG_CONTROL_FILE, &volume) != 0 ||
      statx(AT_FDCWD, XLOG_CONTROL_FILE, 0, STATX_BTIME, &file) != 0) {
    if (errno == EPERM || errno == ENOSYS) {
      return unknown_server;  // a sandbox without statx
    }
    ereport(ERROR, (errcode_for_file_access(),
                    errmsg("could not stat file \"%s\": %m", XLOG_CONTROL_FILE)));
  }
  const bool known = keeps_birth_times(static_cast<uint32_t>(volume.f_type)) &&
                     (file.stx_mask & STATX_BTIME) != 0 && layer(Layer::copy_check);
  return known ? file.stx_btime.tv_sec * 1'000'000'000 + file.stx_btime.tv_nsec : unknown_server;
}

char* term_in(Page page, OffsetNumber offset) {
  auto* row = reinterpret_cast<HeapTupleHeader>(PageGetItem(page, PageGetItemId(page, offset)));
  return reinterpret_cast<char*>(row) + row->t_hoff + sizeof(int64_t);
}

// The buffer's lock makes reading and replacing it one step.
Term access_row(Relation table, const ItemPointerData& place, const Site& site, TermAccess access) {
  const OffsetNumber offset = ItemPointerGetOffsetNumber(&place);
  const Buffer buffer = ReadBuffer(table, ItemPointerGetBlockNumber(&place));
  LockBuffer(buffer, access == TermAccess::read ? BUFFER_LOCK_SHARE : BUFFER_LOCK_EXCLUSIVE);
  Term stored;
  std::memcpy(&stored, term_in(BufferGetPage(buffer), offset), sizeof stored);
  Term term = term_at(stored, site, wall_clock_us());
  term.accepted = access == TermAccess::accept ? 1 : term.accepted;
  if (access != TermAccess::read && std::memcmp(&term, &stored, sizeof term) != 0) {
    GenericXLogState* change = GenericXLogStart(table);
    std::memcpy(term_in(GenericXLogRegisterBuffer(change, buffer, 0), offset), &term, sizeof term);
    GenericXLogFinish(change);
  }
  UnlockReleaseBuffer(buffer);
  return term;
}

}  // namespace

Term access_term(int64_t generation, TermAccess access) {
  Term term;
  term.site = {generation, GetWALInsertionTimeLine(), unknown_server};
  if (relations().format() == 1) {
    return term;
  }
  static const int64_t server = find_server();
  term.site.server = server;
  Relation table = open_table(relations().term, AccessShareLock);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  TableScanDesc scan = table_beginscan(table, SnapshotSelf, 0, nullptr);
  if (table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    term = access_row(table, row->tts_tid, term.site, access);
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
  table_close(table, AccessShareLock);
  return term;
}

// A promotion writes the timeline's history file. A copy may bring an older one along, and it
// takes over no earlier than it starts.
int64_t takeover_us(const Term& term) {
  constexpr int64_t unix_offset_us = (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY;
  const int64_t started_us = PgStartTime + unix_offset_us;
  if (term.cause == Term::Cause::copy) {
    return Min(term.began_us, started_us);
  }
  struct stat history;
  const char* path = psprintf(XLOGDIR "/%08X.history", static_cast<uint32_t>(term.site.timeline));
  if (term.cause != Term::Cause::promotion || stat(path, &history) != 0) {
    return term.began_us;
  }
  const int64_t promoted_us = history.st_mtim.tv_sec * 1'000'000 + history.st_mtim.tv_nsec / 1000;
  return Min(term.began_us, Max(promoted_us, started_us));
}

// For the scripts that create the table.
FENCE_FUNCTION(fence_pg_server) {
  static_cast<void>(fcinfo);
  PG_RETURN_INT64(find_server());
}

}  // namespace fence

#include "pg_ext/state/term_store.h"

#include <cstring>

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/control_file.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/policy_store.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "access/generic_xlog.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
}

namespace fence {

const char* history_file(const Site& site) {
  return psprintf(XLOGDIR "/%08X.history", static_cast<uint32_t>(site.timeline));
}

namespace {

// The row is its key and then a Term, all bigint and never NULL (sql/pg/state/term.sql).
static_assert(sizeof(int64_t) + sizeof(Term) == term_columns * sizeof(int64_t), "as the table");

// False after a recovery to an earlier point. The server never translates these words.
bool replayed_all_wal(const Site& site) {
  FILE* file = AllocateFile(history_file(site), "r");
  if (file == nullptr) {
    return false;
  }
  bool all = false;
  char line[MAXPGPATH];
  while (fgets(line, sizeof line, file) != nullptr) {
    all = line[0] == '\n' ? all : strstr(line, "\tno recovery target specified") != nullptr;
  }
  FreeFile(file);
  return all;
}

// Decided once, when the term begins: a quorum that is set later brings back nothing that was lost.
// Nor does it cover the leases that the previous term was still waiting out. That goes by the
// clock, because a term that follows a wrong clock begins in the future.
bool is_covered_by_quorum(const Term& stored, const Term& term) {
  const bool waited = stored.cause == Term::Cause::install || stored.accepted != 0 ||
                      stored.cause == Term::Cause::quorum_promotion ||
                      (wall_clock_us() - stored.began_us) / 1000 >= settings.failover_wait;
  return term.cause == Term::Cause::promotion && term.began_us != stored.began_us && waited;
}

char* term_in(Page page, OffsetNumber offset) {
  auto* row = reinterpret_cast<HeapTupleHeader>(PageGetItem(page, PageGetItemId(page, offset)));
  return reinterpret_cast<char*>(row) + row->t_hoff + sizeof(int64_t);
}

// The buffer's lock makes reading and replacing it one step.
Term access_row(Relation table, const ItemPointerData& place, const Site& site, TermAccess access) {
  const bool quorum = access != TermAccess::read && under_quorum() && replayed_all_wal(site);
  const OffsetNumber offset = ItemPointerGetOffsetNumber(&place);
  const Buffer buffer = ReadBuffer(table, ItemPointerGetBlockNumber(&place));
  LockBuffer(buffer, access == TermAccess::read ? BUFFER_LOCK_SHARE : BUFFER_LOCK_EXCLUSIVE);
  Term stored;
  std::memcpy(&stored, term_in(BufferGetPage(buffer), offset), sizeof stored);
  Term term = term_at(stored, site, wall_clock_us());
  if (quorum && is_covered_by_quorum(stored, term)) {
    term.cause = Term::Cause::quorum_promotion;
  }
  term.accepted = access == TermAccess::accept ? 1 : term.accepted;
  if (access != TermAccess::read && std::memcmp(&term, &stored, sizeof term) != 0) {
    // A delta would be replayed onto a page with other hint bits, which wal_consistency_checking
    // masks only in the heap's own records.
    GenericXLogState* change = GenericXLogStart(table);
    Page page = GenericXLogRegisterBuffer(change, buffer, GENERIC_XLOG_FULL_IMAGE);
    std::memcpy(term_in(page, offset), &term, sizeof term);
    GenericXLogFinish(change);
  }
  UnlockReleaseBuffer(buffer);
  return term;
}

}  // namespace

Term access_term(int64_t generation, TermAccess access) {
  Term term;
  term.site = {generation, GetWALInsertionTimeLine(), this_server()};
  Relation table = open_table(relations().term, AccessShareLock);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  TableScanDesc scan = compat::begin_table_scan(table, SnapshotSelf);
  if (table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    term = access_row(table, row->tts_tid, term.site, access);
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
  table_close(table, AccessShareLock);
  return term;
}

Term restart_term(int64_t generation) {
  Term term;
  term.site = {generation, GetWALInsertionTimeLine(), this_server()};
  term.began_us = wall_clock_us();
  Datum values[term_columns] = {Int64GetDatum(1),
                                Int64GetDatum(generation),
                                Int64GetDatum(term.site.timeline),
                                Int64GetDatum(term.site.server),
                                Int64GetDatum(term.copies),
                                Int64GetDatum(term.began_us),
                                Int64GetDatum(static_cast<int64_t>(term.cause)),
                                Int64GetDatum(term.accepted)};
  bool nulls[term_columns] = {};
  ItemPointerData replaced{};
  for_each_row(relations().term, [&](TupleTableSlot* row) { replaced = row->tts_tid; });
  RowWriter table(relations().term);
  table.store(replaced, values, nulls);
  table.end();
  return term;
}

// For the scripts that create the table.
FENCE_FUNCTION(fence_pg_server) {
  static_cast<void>(fcinfo);
  PG_RETURN_INT64(this_server());
}

const Term& begin_term() {
  static Term known;
  static uint64_t known_since = 0;
  if (!is_current(Layer::cache_term, known_since)) {
    const uint64_t before = settings_generation();
    known = access_term(whereabouts().lineage.generation, TermAccess::begin);
    known_since = before;
  }
  return known;
}

}  // namespace fence

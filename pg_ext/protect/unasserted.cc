#include "pg_ext/protect/unasserted.h"

#include "core/base/layer.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/state/protection_settings_store.h"

namespace fence {

namespace {

// A stack of tables in the transaction's memory.
class MarkedTables {
 public:
  bool contains(Oid table) const {
    for (const Mark* mark = newest_; mark != nullptr; mark = mark->earlier) {
      if (mark->table == table) {
        return true;
      }
    }
    return false;
  }

  // False if it is there already.
  bool add(Oid table) {
    if (contains(table)) {
      return false;
    }
    auto* mark = static_cast<Mark*>(MemoryContextAlloc(TopTransactionContext, sizeof(Mark)));
    *mark = {table, GetCurrentSubTransactionId(), newest_};
    newest_ = mark;
    return true;
  }

  // The IDs rise, so this includes the savepoints that were released into this one.
  void roll_back(SubTransactionId savepoint) {
    while (newest_ != nullptr && newest_->savepoint >= savepoint) {
      Mark* undone = newest_;
      newest_ = undone->earlier;
      pfree(undone);
    }
  }

  void for_each(void (*visit)(Oid table)) const {
    for (const Mark* mark = newest_; mark != nullptr; mark = mark->earlier) {
      visit(mark->table);
    }
  }

 private:
  struct Mark {
    Oid table;
    SubTransactionId savepoint;
    Mark* earlier;
  };

  Mark* newest_ = nullptr;
};

MarkedTables overridden;
MarkedTables warned;

void on_transaction_end(XactEvent event, void*) {
  if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE) {
    // At a procedure's COMMIT the current context lasts as long as the procedure.
    MemoryContext outer = MemoryContextSwitchTo(TopTransactionContext);
    warned.for_each(advance_warned_at);
    MemoryContextSwitchTo(outer);
  } else {
    overridden = warned = MarkedTables();
  }
}

void on_savepoint_end(SubXactEvent event, SubTransactionId savepoint, SubTransactionId, void*) {
  if (event == SUBXACT_EVENT_ABORT_SUB) {
    warned.roll_back(savepoint);
    if (layer(Layer::override_ends)) {
      overridden.roll_back(savepoint);
    }
  }
}

}  // namespace

void watch_unasserted_writes() {
  RegisterXactCallback(on_transaction_end, nullptr);
  RegisterSubXactCallback(on_savepoint_end, nullptr);
}

void begin_override(Oid table) { overridden.add(table); }

bool is_overridden(Oid table) {
  return overridden.contains(table) &&
         (compat::owns_relation(table, GetUserId()) || !layer(Layer::override_owner));
}

bool note_warned_write(Oid table) { return warned.add(table); }

}  // namespace fence

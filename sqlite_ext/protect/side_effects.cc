#include "sqlite_ext/protect/side_effects.h"

#include "core/base/layer.h"
#include "sqlite_ext/state/sql_words.h"

namespace fence {

namespace {

constexpr const char* tables_and_triggers =
    "SELECT type, tbl_name, sql FROM \"%.*w\".sqlite_schema WHERE type IN ('table', 'trigger')"
    " AND name NOT GLOB 'fence_p_*' AND NOT (name GLOB 'fence_*' AND tbl_name GLOB 'fence_*_v1')";

// This means the keyword, and not the function.
bool is_replace(const SqlWords& words) { return words.is("REPLACE") && !words.precedes("("); }

// Does the text of a running statement that writes pass the test, or is one unknown?
bool any_writing(sqlite3* db, auto test) {
  return any_running(db, [&](sqlite3_stmt* statement, const char* sql) {
    return sqlite3_stmt_readonly(statement) == 0 && (sql == nullptr || test(sql));
  });
}

// DROP TABLE, for one, deletes rows without saying so.
bool states_its_writes(const char* sql) {
  SqlWords words(sql);
  return words.next() && (words.is("INSERT") || words.is("REPLACE") || words.is("UPDATE") ||
                          words.is("DELETE") || words.is("WITH"));
}

bool statement_replaces(const char* sql) {
  for (SqlWords words(sql); words.next() && !words.is("INTO") && !words.is("SET");) {
    if (is_replace(words)) {
      return true;
    }
  }
  return false;
}

}  // namespace

bool LateConflicts::may_replace(sqlite3* db) const {
  return schema_replaces || any_writing(db, statement_replaces);
}

void SideEffects::forget() {
  effects_ = nullptr;
  read_ = false;
  arena_.clear();
}

void SideEffects::add(const Effect& effect) {
  if (auto* added = arena_.make<Effect>()) {
    *added = effect;
    added->next = std::exchange(effects_, added);
  }
}

// Looks for ON CONFLICT REPLACE, and for REFERENCES parent ON event action.
void SideEffects::read_table(std::string_view table, SqlWords& words) {
  Effect effect = {.cause = Cause::foreign_key, .target = table};
  while (words.next()) {
    if (words.is("CONFLICT") && words.precedes("REPLACE")) {
      add({.cause = Cause::constraint, .does = Event::remove, .target = table, .replaces = true});
    } else if (words.is("REFERENCES") && words.next()) {
      effect.source = words.name(&arena_);
      const bool names_one =
          words.precedes("(") && words.next() && words.next() && words.precedes(")");
      effect.referenced = names_one ? words.name(&arena_) : std::string_view();
    } else if (words.is("DELETE") || words.is("UPDATE")) {
      effect.on = words.is("DELETE") ? Event::remove : Event::update;
      const bool cascades = words.precedes("CASCADE");
      if (cascades || (words.precedes("SET") && words.next())) {
        effect.does = cascades ? effect.on : Event::update;
        effect.any_column = effect.does == Event::update && !words.precedes("NULL");
        add(effect);
      }
    }
  }
}

// Reads from SET to the end of the statement. An upsert can have several.
void SideEffects::read_assignments(Effect effect, SqlWords& words) {
  effect.does = Event::update;
  bool names = true;
  bool listing = true;  // After FROM, a comma precedes a table.
  for (int depth = 0; words.next() && !words.is(";");) {
    if (words.is("(") || words.is(")")) {
      depth += words.is("(") ? 1 : -1;
    } else if (words.is(",") || words.is("SET")) {
      listing |= words.is("SET");
      names |= listing && depth == 0;
      continue;
    } else if (words.is("DISTINCT") && words.precedes("FROM")) {
      words.next();
    } else if (words.is("FROM")) {
      listing &= depth > 0;
    } else if (names && (depth > 0 || words.precedes("="))) {  // RETURNING has a list too.
      effect.column = words.name(&arena_);
      add(effect);
    }
    names &= depth > 0;
  }
}

// It begins at the last word before a statement's table.
void SideEffects::read_write(Effect& effect, SqlWords& words) {
  words.next_table();
  effect.target = words.name(&arena_);
  add(effect);
}

// It begins at UPDATE.
const SideEffects::Column* SideEffects::read_update_of(SqlWords& words) {
  const Column* columns = nullptr;
  while ((words.precedes("OF") || words.precedes(",")) && words.next() && words.next()) {
    if (auto* added = arena_.make<Column>()) {
      *added = {columns, words.name(&arena_)};
      columns = added;
    }
  }
  return columns;
}

// SQLite stores CREATE TRIGGER name [time] event, whatever else the statement began with.
void SideEffects::read_trigger(std::string_view table, SqlWords& words) {
  Effect effect = {.source = table};
  for (int i = 0; i < 4; ++i) {
    words.next();
  }
  effect.cause = words.is("AFTER") ? Cause::after_trigger : Cause::before_trigger;
  while (!words.is("INSERT") && !words.is("UPDATE") && !words.is("DELETE") && words.next()) {
  }
  effect.on = words.is("UPDATE") ? Event::update : Event::remove;
  effect.on = words.is("INSERT") ? Event::insert : effect.on;
  effect.update_of = read_update_of(words);
  read_statements(effect, words);
}

void SideEffects::read_statements(Effect effect, SqlWords& words) {
  while (words.next()) {
    if (words.is("INTO") || words.is("DELETE")) {
      effect.does = words.is("INTO") ? Event::insert : Event::remove;
      if (words.is("DELETE")) {
        words.next();
      }
      read_write(effect, words);
    } else if (words.is("UPDATE") && !words.precedes("SET")) {  // DO UPDATE SET is an upsert.
      effect.replaces = words.precedes("OR") && words.next() && words.next() && is_replace(words);
      effect.does = Event::update;
      read_write(effect, words);
    } else if (words.is("SET")) {
      read_assignments(effect, words);
    }
    effect.replaces = words.is("REPLACE") && words.precedes("INTO");
  }
}

void SideEffects::read(Call& call) {
  for (const char* schema : {"main", "temp"}) {
    for (OneOffQuery rows(call, tables_and_triggers, schema); rows.next();) {
      const char* table = arena_.copy(rows.text(1));
      const char* sql = arena_.copy(rows.text(2));
      if (arena_.failed()) {
        break;
      }
      SqlWords words(sql);
      if (rows.text(0) == "table") {
        read_table(table, words);
      } else {
        read_trigger(table, words);
      }
    }
    call.require_memory(!arena_.failed());
  }
  if (call.ok()) {
    read_ = true;
  } else {
    forget();
  }
}

bool SideEffects::follows(const Effect& effect, const Effect& cause) {
  if (!same_name(effect.source, cause.target)) {
    return false;
  }
  // An outer REPLACE also applies to the statements of triggers, so any of them may delete.
  if (effect.on == Event::remove) {
    return true;
  }
  bool concerns =
      effect.referenced.empty() || cause.any_column || same_name(effect.referenced, cause.column);
  for (const char* rowid : rowid_names) {
    concerns |= same_name(rowid, cause.column);
  }
  return concerns && effect.on == cause.does;
}

// As SQLite does, it compares UPDATE OF with the names that are set. Any UPDATE can run the action
// of a foreign key, which may reference a generated column.
bool SideEffects::may_fire(const Effect& effect, const Effect& cause) {
  bool named = effect.update_of == nullptr || cause.cause == Cause::foreign_key;
  for (const Column* one = effect.update_of; one != nullptr; one = one->next) {
    named |= same_name(one->name, cause.column);
  }
  return same_name(effect.source, cause.target) &&
         (effect.on == Event::remove || (effect.on == cause.does && named));
}

bool SideEffects::reaches(auto starts, auto comes_next, auto matters) {
  Effect* pending = nullptr;
  const auto reach = [&](Effect* effect) {
    effect->reached = true;
    effect->next_reached = std::exchange(pending, effect);
  };
  for (Effect* one = effects_; one != nullptr; one = one->next) {
    one->reached = false;
    if (starts(*one)) {
      reach(one);
    }
  }
  while (pending != nullptr) {
    const Effect& cause = *pending;
    pending = cause.next_reached;
    if (matters(cause)) {
      return true;
    }
    for (Effect* one = effects_; one != nullptr; one = one->next) {
      if (!one->reached && comes_next(*one, cause)) {
        reach(one);
      }
    }
  }
  return false;
}

bool SideEffects::leads_to(std::string_view table, auto starts, auto matters) {
  return reaches(starts, follows,
                 [&](const Effect& one) { return same_name(one.target, table) && matters(one); });
}

bool SideEffects::may_change_own_row(Call& call, std::string_view table) {
  return any_writing(call.db(), [&](const char* sql) {
    SideEffects statement;
    SqlWords words(sql);
    statement.read_statements({}, words);
    call.require_memory(!statement.arena_.failed());
    if (!call.ok()) {
      return true;
    }
    const auto fired = [&](const Effect& one) {
      const Effect* write = statement.effects_;
      while (write != nullptr && !may_fire(one, *write)) {
        write = write->next;
      }
      return write != nullptr;
    };
    return !states_its_writes(sql) || reaches(fired, may_fire, [&](const Effect& one) {
      return one.changes_own_row && same_name(one.source, table);
    });
  });
}

LateConflicts SideEffects::find(Call& call, const ProtectionSql& table) {
  const bool is_exposed = table.has_open_inserts() || table.is_unique_and_unlisted({}) ||
                          table.is_unique_with_others({});
  if (!is_exposed || !layer(Layer::late_conflict)) {
    return {};
  }
  if (!read_) {
    read(call);
  }
  if (!call.ok()) {
    return {};
  }
  LateConflicts found;
  const std::string_view name = table.table_name();
  // The foreign keys of a first victim act before SQLite looks for the next.
  const auto in_gap = [&](const Effect& one) {
    return same_name(one.source, name) &&
           one.cause == (one.on == Event::remove ? Cause::foreign_key : Cause::before_trigger);
  };
  const auto sets = [](const Effect& one) { return one.any_column || !one.column.empty(); };
  found.by_update = leads_to(name, in_gap, [&](const Effect& one) {
    return sets(one) && table.is_unique_and_unlisted(one.column);
  });
  found.by_insert = table.has_open_inserts() && leads_to(name, in_gap, [](const Effect& one) {
                      return one.does == Event::insert;
                    });
  for (Effect* first = effects_; first != nullptr; first = first->next) {
    if (first->on == Event::update && in_gap(*first)) {
      first->changes_own_row = leads_to(
          name, [&](const Effect& one) { return &one == first; },
          [&](const Effect& one) { return sets(one) && table.is_unique_with_others(one.column); });
      found.by_own_row |= first->changes_own_row;
    }
  }
  const auto before_change = [&](const Effect& one) {
    return one.cause == Cause::before_trigger && one.on != Event::insert &&
           same_name(one.source, name);
  };
  found.swaps_rows = leads_to(name, before_change, [&](const Effect& one) {
    return !one.column.empty() && table.is_unique_and_unlisted(one.column, true);
  });
  const auto replaces = [&](const Effect& one) {
    return one.replaces && (one.cause != Cause::constraint || same_name(one.target, name));
  };
  found.schema_replaces =
      found.any() && leads_to(name, replaces, [](const Effect&) { return true; });
  return found;
}

}  // namespace fence

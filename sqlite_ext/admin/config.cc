// fence_config(name) and fence_config(name, value): four settings of this
// connection, and those that are kept in the file.
#include <cstring>

#include "core/base/argument.h"
#include "core/base/number.h"
#include "core/state/lineage.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/guard.h"
#include "sqlite_ext/engine/journal.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

bool refuse(Failure* failure, const Reason& reason) noexcept {
  failure->refuse(reason);
  return false;
}

bool write_stored(Connection* connection, const SettingRule& rule, int64_t value,
                  Failure* failure) noexcept {
  const auto judge = [](Failure*) { return true; };
  const auto write = [&](WriteProgress*, Failure* failed) {
    StoredSetting before;
    Control control;
    if (!read_control(connection, &control, failed) ||
        !read_stored_setting(connection, rule, &before, failed)) {
      return false;
    }
    Row row;
    row.kind = "setting";
    row.add(text_field(rule.name));
    row.add(integer_field(value));
    return write_row(connection, before.there ? Sql::update_setting : Sql::insert_setting, row,
                     failed);
  };
  return run_write(connection, judge, write, failure);
}

// value: nullptr to read.
bool switch_defensive(Connection* connection, const int64_t* value, int64_t* now) noexcept {
  int state = 0;
  sqlite3_db_config(connection->db, SQLITE_DBCONFIG_DEFENSIVE,
                    value == nullptr ? -1 : static_cast<int>(*value), &state);
  if (value != nullptr) {
    connection->defensive = Defensive::settled;
  }
  *now = state;
  return true;
}

// The application may have put an authorizer of its own in the place of Fence's: switched on
// again, Fence's comes back; switched off, the other one stays.
bool switch_slot(Connection* connection, const int64_t* value, int64_t* now) noexcept {
  if (value != nullptr && (*value != 0 || authorizer_reached(connection))) {
    switch_authorizer(connection, *value != 0);
  } else if (value != nullptr) {
    connection->authorizer = false;
  }
  *now = connection->authorizer ? 1 : 0;
  return true;
}

bool set_min_generation(Connection* connection, const int64_t* value, int64_t* now) noexcept {
  if (value != nullptr) {
    connection->min_generation = *value;
  }
  *now = connection->min_generation;
  return true;
}

bool set_lent(Connection* connection, const int64_t* value, int64_t* now,
              Failure* failure) noexcept {
  Loan& loan = connection->loan;
  if (value != nullptr && !loan.begin(connection, failure)) {
    return false;
  }
  *now = loan.is_open() || loan.refuses_commits() ? 1 : 0;
  return true;
}

// Refuses what is not a number in the setting's range.
bool read_value(sqlite3_value* given, std::string_view name, int64_t* value,
                Failure* failure) noexcept {
  static constexpr SettingRule of_connection[] = {{"authorizer", 0, 0, 1},
                                                  {"defensive", 1, 0, 1},
                                                  {"lent", 0, 1, 1},
                                                  {"min_generation", 0, 0, greatest_number}};
  const SettingRule* rule = find_setting(name);
  for (const SettingRule& one : of_connection) {
    rule = name == one.name ? &one : rule;
  }
  if (rule == nullptr) {
    return refuse(failure, reasons::setting_unknown);
  }
  Failure unused;
  if (read_number(given, reasons::setting_out_of_range, value, &unused) &&
      setting_in_range(*rule, *value)) {
    return true;
  }
  char words[128];
  sqlite3_snprintf(sizeof words, words, "%s must be an integer from %lld to %lld", rule->name,
                   static_cast<long long>(rule->least), static_cast<long long>(rule->most));
  Refusal refusal;
  refusal.reason = &reasons::setting_out_of_range;
  refusal.fault = words;
  failure->refuse(refusal);
  return false;
}

bool configure(Connection* connection, std::string_view name, const int64_t* value, int64_t* now,
               Failure* failure) noexcept {
  const bool is_authorizer = name == "authorizer";
  if (is_authorizer || name == "defensive") {
    return is_authorizer ? switch_slot(connection, value, now)
                         : switch_defensive(connection, value, now);
  }
  if (name == "lent") {
    return set_lent(connection, value, now, failure);
  }
  if (name == "min_generation") {
    return set_min_generation(connection, value, now);
  }
  const SettingRule* rule = find_setting(name);
  if (rule == nullptr) {
    return refuse(failure, reasons::setting_unknown);
  }
  if (value == nullptr) {
    return check_installed(connection, failure) && read_setting(connection, name, now, failure);
  }
  *now = *value;
  return write_stored(connection, *rule, *value, failure);
}

}  // namespace

void fence_config(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  std::string_view name;
  int64_t value = 0;
  int64_t now = 0;
  Failure failure;
  const CallScope scope(connection, &failure,
                        count > 1 ? WhenDoomed::refused : WhenDoomed::answered);
  if (!scope.entered() || !read_name(values[0], reasons::setting_unknown, &name, &failure) ||
      (count > 1 && !read_value(values[1], name, &value, &failure)) ||
      !configure(connection, name, count > 1 ? &value : nullptr, &now, &failure)) {
    failure.raise(context);
    return;
  }
  sqlite3_result_int64(context, now);
}

// fence_version() and fence_capabilities().

namespace {

struct Capabilities {
  bool fencing = false;
  Maybe<int64_t> format;
  char reason[message_capacity] = {0};  // why main is not, or not wholly, fenced
  JournalMode journal;
  bool defensive = false;
};

void put_reason(const Reason& reason, int64_t number, Capabilities* found) noexcept {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.number = number;
  TextSink sink(found->reason, sizeof found->reason);
  render_text(refusal, &sink);
}

bool read_capabilities(Connection* connection, Capabilities* found, Failure* failure) noexcept {
  int defensive = 0;
  sqlite3_db_config(connection->db, SQLITE_DBCONFIG_DEFENSIVE, -1, &defensive);
  found->defensive = defensive != 0 && has_shadow_tables();
  Installed installed = Installed::no;
  if (!read_journal_mode(connection, &found->journal, failure) ||
      !find_installed(connection, &installed, failure)) {
    return false;
  }
  const Reason* fault = storage_fault(connection, found->journal);
  int64_t format = 0;
  if (installed == Installed::yes && !read_format(connection, &format, failure)) {
    return false;
  }
  if (installed == Installed::yes) {
    found->format = format;
  }
  if (fault == nullptr && installed != Installed::yes) {
    fault = installed == Installed::no ? &reasons::not_installed : &reasons::partly_installed;
  }
  int64_t number = format;
  if (fault == nullptr) {
    fault = judge_format(format);
  }
  if (fault == nullptr) {
    Control control;
    if (!look_at_control(connection, &control, failure)) {
      return false;
    }
    number = control.generation;
    fault = judge_generation(control.generation, connection->min_generation);
  }
  found->fencing = fault == nullptr;
  bool stands = true;
  if (fault == nullptr && !marker_stands(connection, &stands, failure)) {
    return false;
  }
  if (fault != nullptr) {
    put_reason(*fault, number, found);
  } else if (!stands) {
    put_reason(reasons::marker_missing, 0, found);
  }
  return true;
}

void put_flag(JsonText* json, const char* member, bool value) noexcept {
  json->put(member);
  json->put(value ? "true" : "false");
}

void put_text_or_null(JsonText* json, const char* member, const char* text) noexcept {
  json->put(member);
  if (*text == '\0') {
    json->put("null");
  } else {
    json->put_name(text);
  }
}

void put_capabilities(const Connection& connection, const Capabilities& found,
                      JsonText* json) noexcept {
  json->put("{\"engine\":\"sqlite\"");
  put_text_or_null(json, ",\"engine_version\":", sqlite3_libversion());
  put_text_or_null(json, ",\"fence_version\":", FENCE_VERSION);
  json->put(",\"format\":");
  json->put_number_or_null(found.format);
  put_flag(json, ",\"fencing\":", found.fencing);
  put_text_or_null(json, ",\"reason\":", found.reason);
  json->put(",\"policy\":\"local\"");
  put_text_or_null(json, ",\"journal_mode\":", found.journal.name);
  // A grant need not be flushed where a crash of the process loses nothing and a
  // power cut loses it together with its holder: only in WAL mode.
  put_flag(json, ",\"grant_flushes\":", std::strcmp(found.journal.name, "wal") != 0);
  put_flag(json, ",\"authorizer\":", connection.authorizer);
  put_flag(json, ",\"defensive\":", found.defensive);
  json->put(",\"edition\":\"extension\",\"lacks\":[]}");
}

}  // namespace

void fence_version(sqlite3_context* context, int, sqlite3_value**) {
  sqlite3_result_text(context, FENCE_VERSION, -1, SQLITE_STATIC);
}

void fence_capabilities(sqlite3_context* context, int, sqlite3_value**) {
  Connection* connection = connection_of(context);
  Capabilities found;
  Failure failure;
  const CallScope scope(connection, &failure, WhenDoomed::answered);
  if (!scope.entered() || !read_capabilities(connection, &found, &failure)) {
    failure.raise(context);
    return;
  }
  JsonResult json(context);
  put_capabilities(*connection, found, &json);
  json.finish();
}

}  // namespace fence

// fence_config reads or changes one of the four settings of this connection, or one that is kept in
// the file.
#include <optional>

#include "core/base/number.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/protect/authorizer.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/loan.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// Without a value, a setting is only read. Each configure_ function returns the one that holds now.
using NewValue = std::optional<int64_t>;

constexpr SettingRule connection_settings[] = {{"authorizer", 0, 0, 1},
                                               {"defensive", 1, 0, 1},
                                               {"lent", 0, 1, 1},
                                               {"min_generation", 0, 0, greatest_number}};

const SettingRule* find_rule(std::string_view name) {
  for (const SettingRule& rule : connection_settings) {
    if (name == rule.name) {
      return &rule;
    }
  }
  return find_setting(name);
}

// Whatever is wrong with the value, the refusal names the setting's range.
int64_t read_new_value(SqlCall& call, const SettingRule& rule) {
  sqlite3_value* given[] = {call.value(1)};
  SqlCall trial(call.connection(), given);
  const int64_t value = trial.number(0, reasons::setting_out_of_range);
  if (!trial.ok() || !setting_in_range(rule, value)) {
    char words[128];
    sqlite3_snprintf(sizeof words, words, "%s must be an integer from %lld to %lld", rule.name,
                     static_cast<long long>(rule.least), static_cast<long long>(rule.most));
    Refusal refusal;
    refusal.reason = &reasons::setting_out_of_range;
    refusal.fault = words;
    call.refuse(refusal);
  }
  return value;
}

// The application may have put its own authorizer in the place of Fence's. Switching on brings
// Fence's back, and switching off leaves the other one there.
int64_t configure_authorizer(Connection* connection, NewValue value) {
  if (value == 0 && !authorizer_reached(connection)) {
    connection->authorizer = false;
  } else if (value) {
    switch_authorizer(connection, *value != 0);
  }
  return connection->authorizer ? 1 : 0;
}

int64_t configure_defensive(Connection* connection, NewValue value) {
  int state = 0;
  sqlite3_db_config(connection->db, SQLITE_DBCONFIG_DEFENSIVE, static_cast<int>(value.value_or(-1)),
                    &state);
  if (value) {
    connection->defensive = Defensive::settled;
  }
  return state;
}

int64_t configure_lent(Call& call, NewValue value) {
  Loan& loan = call.connection()->loan;
  if (value) {
    loan.begin(call);
  }
  return loan.is_open() || loan.refuses_commits() ? 1 : 0;
}

int64_t configure_stored(Call& call, const SettingRule& rule, NewValue value) {
  if (!value) {
    check_installed(call);
    return read_setting(call, rule.name);
  }
  run_write(call, [&] {
    read_control(call);  // It refuses a file that must not be written.
    const bool replaces = read_stored_setting(call, rule).there;
    write_row(call, replaces ? Sql::update_setting : Sql::insert_setting, "setting",
              {rule.name, *value});
  });
  return *value;
}

int64_t configure(Call& call, const SettingRule& rule, NewValue value) {
  const std::string_view name = rule.name;
  if (name == "authorizer") {
    return configure_authorizer(call.connection(), value);
  }
  if (name == "defensive") {
    return configure_defensive(call.connection(), value);
  }
  if (name == "lent") {
    return configure_lent(call, value);
  }
  if (name == "min_generation") {
    int64_t& least = call.connection()->min_generation;
    least = value.value_or(least);
    return least;
  }
  return configure_stored(call, rule, value);
}

}  // namespace

// (name[, value])
FENCE_FUNCTION(fence_config, .answers_when_doomed = true) {
  const bool changes = call.is_given(1);
  if (changes) {
    check_not_doomed(call);
  }
  const SettingRule* rule = find_rule(call.name(0, reasons::setting_unknown));
  if (rule == nullptr) {
    return call.refuse(reasons::setting_unknown);
  }
  const NewValue value = changes ? read_new_value(call, *rule) : NewValue();
  if (call.ok()) {
    call.result(configure(call, *rule, value));
  }
}

}  // namespace fence

// What fence_doctor finds in the file: is Fence in it, and are its objects those that it made?
#include "core/base/text_sink.h"
#include "core/state/lineage.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/state/schema_check.h"

namespace fence {

namespace {

struct FileState {
  Installed installed = Installed::no;
  bool sound = false;  // and its control row is
  Control control;
};

bool read_state(Connection* connection, FileState* state, Failure* failure) noexcept {
  if (!find_installed(connection, &state->installed, failure)) {
    return false;
  }
  Failure refused;
  state->sound = look_at_known_control(connection, &state->control, &refused);
  if (refused.refusal().reason == &reasons::unknown_format) {
    state->control.format = refused.refusal().number;
  } else if (!state->sound && refused.code() == Code::none) {
    *failure = refused;
  }
  return !failure->failed();
}

// Which of the four kinds of an object: its number among them is that of Differs.
Weakness kind_of(const Difference& difference) noexcept {
  constexpr struct {
    std::string_view type;
    Weakness kinds[3];
  } rules[] = {
      {"table",
       {Weakness::own_table_missing, Weakness::own_table_changed, Weakness::own_name_hidden}},
      {"trigger",
       {Weakness::own_trigger_missing, Weakness::own_trigger_changed,
        Weakness::own_trigger_foreign}},
      {"index",
       {Weakness::own_index_missing, Weakness::own_index_changed, Weakness::own_index_foreign}},
      {"view",
       {Weakness::own_view_missing, Weakness::own_view_changed, Weakness::own_name_hidden}}};
  if (difference.name == "fence" && difference.type == "table" && !difference.temporary) {
    return difference.how == Differs::missing   ? Weakness::marker_missing
           : difference.how == Differs::changed ? Weakness::marker_changed
                                                : Weakness::marker_misplaced;
  }
  const size_t which = difference.how < Differs::foreign ? static_cast<size_t>(difference.how) : 2;
  for (const auto& rule : rules) {
    if (rule.type == difference.type) {
      return rule.kinds[which];
    }
  }
  return Weakness::own_name_hidden;
}

// A table of the application keeps its rows, and gets out of the way.
void put_removal(Connection* connection, const Difference& found, Diagnosis* diagnosis) noexcept {
  const char* schema = found.temporary ? "temp" : "main";
  const int size = size_of(found.name);
  const char* name = found.name.data();
  const char* type = found.type == "trigger" ? "TRIGGER"
                     : found.type == "index" ? "INDEX"
                     : found.type == "view"  ? "VIEW"
                                             : "TABLE";
  repair_by_ddl(connection,
                found.type == "table" && !is_virtual_table(found)
                    ? sqlite3_mprintf("ALTER TABLE %s.\"%.*w\" RENAME TO \"%.*w_renamed\"", schema,
                                      size, name, size, name)
                    : sqlite3_mprintf("DROP %s %s.\"%.*w\"", type, schema, size, name),
                found.how == Differs::changed ? "; SELECT fence_repair()" : "", diagnosis);
}

// whole: the tables are there, so fence_repair works.
void put_repair(Connection* connection, const Difference& found, bool whole,
                Diagnosis* diagnosis) noexcept {
  const bool marker = found.name == "fence";
  // An index that SQLite makes with its table goes with the table.
  const bool automatic = beginning_of(found.name, 17) == "sqlite_autoindex_";
  if (found.how == Differs::hides || found.how == Differs::foreign ||
      (marker && found.how == Differs::changed && !is_virtual_table(found))) {
    put_removal(connection, found, diagnosis);
  } else if (!whole || automatic || (found.type == "table" && !marker)) {
    diagnosis->repair("%s", restore);
  } else {
    diagnosis->repair("SELECT fence_repair()");
  }
}

bool compare(Connection* connection, bool whole, Diagnosis* diagnosis, Failure* failure) noexcept {
  SchemaCheck schema;
  if (!schema.start(connection, failure)) {
    return false;
  }
  for (;;) {
    Difference found;
    const VerifyStep step = schema.next(&found, failure);
    if (step != VerifyStep::found) {
      return step == VerifyStep::done;
    }
    char object[256];
    TextSink sink(object, sizeof object);
    put_object(found, &sink);
    diagnosis->add(kind_of(found));
    diagnosis->object("%s", object);
    put_repair(connection, found, whole, diagnosis);
  }
}

}  // namespace

// A name that is taken stands before what is missing for it: repairs are run in that order.
bool find_schema_faults(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  FileState state;
  if (!read_state(connection, &state, failure)) {
    return false;
  }
  const auto about_file = [&](Weakness kind, const char* repair) {
    diagnosis->add(kind);
    diagnosis->object("file");
    diagnosis->repair("%s", repair);
  };
  if (state.installed == Installed::no) {
    about_file(Weakness::not_installed, "SELECT fence_install()");
    return true;
  }
  if (state.control.format > file_format) {
    about_file(Weakness::format_newer,
               "-- load the version of Fence that wrote the file, or a newer one");
    diagnosis->detail("%lld", static_cast<long long>(state.control.format));
    return true;
  }
  const bool whole = state.installed == Installed::yes;
  if (whole && !state.sound) {
    about_file(Weakness::control_row, restore);
  }
  if (!compare(connection, whole && state.sound, diagnosis, failure)) {
    return false;
  }
  if (whole && state.sound && state.control.format < file_format) {
    about_file(Weakness::format_older, "SELECT fence_install()");
    diagnosis->detail("%lld", static_cast<long long>(state.control.format));
  }
  const int64_t generation = state.control.generation;
  if (whole && state.sound && judge_generation(generation, connection->min_generation) != nullptr) {
    about_file(Weakness::generation, "-- replace the file with its newest copy");
    diagnosis->detail("%lld, but this connection requires at least %lld",
                      static_cast<long long>(generation),
                      static_cast<long long>(connection->min_generation));
  }
  return true;
}

}  // namespace fence

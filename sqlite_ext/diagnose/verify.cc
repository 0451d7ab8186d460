// fence_verify(namespace, key) returns what stands in the file and cannot be, or should be looked
// at. It reads the caller's snapshot, takes no lock beyond the reader's own, and changes nothing.
#include "core/base/setting.h"
#include "sqlite_ext/diagnose/columns.h"
#include "sqlite_ext/diagnose/verify_rows.h"
#include "sqlite_ext/diagnose/verify_walk.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/state/protection_store.h"
#include "sqlite_ext/state/schema_check.h"

namespace fence {

namespace {

// These are in the order of Differs.
constexpr const char* differences[] = {
    "is missing", "has been modified", "was not created by Fence",
    "hides the Fence object of the same name",
    "precedes Fence's triggers in the schema (run SELECT fence_install() to recreate it)"};

// Looks at everything, in the order of Phase. It is one call, which lasts from the first row of the
// answer to the last. Its memory does not grow with the number of keys.
class Verifier {
 public:
  // It copies the texts of the range.
  Verifier(Connection* connection, const VerifyRange& range);

  const Call& call() const { return call_; }
  const VerifyRange& range() const { return range_; }

  // There is none at the end, and after a failure.
  std::optional<Finding> next();

 private:
  enum class Phase : unsigned char {
    schema,
    control,
    settings,
    namespaces,
    protections,
    shards,
    locks,
    leases,
    keys,
    done
  };

  Finding describe(const Difference& difference);
  void start_phase(Phase phase);
  void start_protections();
  // These fill the report with what comes next, and return the phase that goes on.
  Phase run_phase();
  Phase check_control();
  Phase check_settings();
  Phase check_protection();

  Call call_;
  VerifyRange range_;
  Phase phase_ = Phase::schema;
  Maybe<SealKey> seal_key_;  // No seal is looked at if the control row has none.
  VerifyReport report_;

  SchemaCheck schema_;
  char object_[256] = {0};
  Walk walk_;                                  // It is for the control row, and for the settings.
  const ProtectionRow* protection_ = nullptr;  // This is the next one to look at.
  bool protections_readable_ = true;
  RowWalk rows_;
  KeyWalk keys_;
};

Verifier::Verifier(Connection* connection, const VerifyRange& range)
    : call_(connection), range_{call_.copy(range.ns), call_.copy(range.key)} {
  schema_.start(call_);
}

std::optional<Finding> Verifier::next() {
  if (phase_ == Phase::schema) {
    if (const std::optional<Difference> difference = schema_.next(call_)) {
      return describe(*difference);
    }
    start_phase(schema_.installed() ? Phase::control : Phase::done);
    if (call_.ok() && !schema_.installed()) {
      return Finding{"error", "file", "Fence is not installed in this file"};
    }
  }
  // The report means nothing after a failure.
  while (call_.ok()) {
    const std::optional<Finding> finding = report_.take();
    if (finding || phase_ == Phase::done) {
      return finding;
    }
    report_.begin();
    if (const Phase phase = run_phase(); phase != phase_) {
      start_phase(phase);
    }
  }
  return std::nullopt;
}

Finding Verifier::describe(const Difference& difference) {
  // An index of the application may well stand there, and a dump moves the marker.
  const bool may_be = difference.how == Differs::misplaced ||
                      (difference.how == Differs::foreign && difference.type == "index");
  TextSink sink(object_, sizeof object_);
  put_object(difference, &sink);
  return {may_be ? "info" : "error", object_, differences[static_cast<size_t>(difference.how)]};
}

// As on PostgreSQL, a question about one key leaves out namespaces and protected tables. Shards and
// record locks belong to no namespace.
void Verifier::start_phase(Phase phase) {
  const bool of_all_keys = range_.key.empty();
  const bool of_all = of_all_keys && range_.ns.empty();
  const std::span<const TableCheck> none;
  phase_ = phase;
  walk_.stop();
  switch (phase) {
    case Phase::control:
      return walk_.start(
          call_, "SELECT format, seal_key, generation FROM main.fence_control_v1 ORDER BY rowid");
    case Phase::settings:
      return walk_.start(call_, "SELECT name, value FROM main.fence_setting_v1");
    case Phase::namespaces:
      return rows_.start(call_, of_all_keys ? namespace_tables() : none, range_);
    case Phase::protections:
      return start_protections();
    case Phase::shards:
      return rows_.start(call_, of_all ? shard_tables() : none);
    case Phase::locks:
      return rows_.start(call_, of_all ? lock_tables() : none);
    case Phase::leases:
      return rows_.start(call_, lease_tables(), range_);
    case Phase::keys:
      return keys_.start(call_, range_);
    case Phase::schema:
    case Phase::done:
      break;
  }
}

Verifier::Phase Verifier::run_phase() {
  const auto following = static_cast<Phase>(std::to_underlying(phase_) + 1);
  switch (phase_) {
    case Phase::control:
      return check_control();
    case Phase::settings:
      return check_settings();
    case Phase::protections:
      return check_protection();
    case Phase::keys:
      return keys_.next(call_, seal_key_, report_) ? phase_ : following;
    default:
      return rows_.next(call_, seal_key_, report_) ? phase_ : following;
  }
}

Verifier::Phase Verifier::check_control() {
  if (!walk_.at_row()) {
    report_.add(walk_.readable() ? problems.control_missing : problems.control_unreadable);
    return Phase::settings;
  }
  int64_t format = 0;
  int64_t generation = 0;
  const bool is_known = read_column(walk_, 0, format) && is_known_format(format);
  if (is_known) {
    check_format(call_, format);
  }
  seal_key_.known = read_column(walk_, 1, seal_key_.value);
  report_.expect(is_known, problems.format_other);
  report_.expect(seal_key_.known, problems.seal_key_impossible);
  report_.expect(read_column(walk_, 2, generation) && generation >= 0,
                 problems.generation_impossible);
  walk_.advance(call_);
  report_.expect(!walk_.at_row(), problems.control_repeated);
  return is_known ? Phase::settings : Phase::done;
}

Verifier::Phase Verifier::check_settings() {
  for (; walk_.at_row(); walk_.advance(call_)) {
    const SettingRule* rule = find_setting(text_at(walk_, 0));
    const Maybe<int64_t> value = integer_at(walk_, 1);
    report_.expect(rule != nullptr && value.known && setting_in_range(*rule, value.value),
                   problems.setting_impossible);
  }
  report_.expect(walk_.readable(), problems.settings_unreadable);
  return Phase::namespaces;
}

void Verifier::start_protections() {
  if (!range_.key.empty()) {
    return;
  }
  Attempt attempt(call_);
  protection_ = read_protections(attempt, {.seal_key = seal_key_.value}, call_.memory());
  protections_readable_ = attempt.ok();
  if (attempt.failure().code() == Code::none && !is_damage(attempt.failure().rc())) {
    call_.adopt(attempt);
  }
}

Verifier::Phase Verifier::check_protection() {
  if (!report_.expect(protections_readable_, problems.protections_unreadable) ||
      protection_ == nullptr) {
    return Phase::shards;
  }
  const ProtectionRow& row = *std::exchange(protection_, protection_->next);
  if (range_.ns.empty() || row.stored.ns == range_.ns) {
    report_.begin(row.stored.ns);
    if (!row.possible) {
      report_.add(problems.protection_values);
    } else if (!row.sealed && seal_key_.known) {
      report_.add(problems.protection_seal);
    }
  }
  return Phase::protections;
}

struct VerifyCursor : TableCursor {
  std::optional<Verifier> verifier;
  std::optional<Finding> finding;  // The cursor stands at this row.
};

struct VerifyTable : VirtualTable {
  using Cursor = VerifyCursor;

  // The arguments have names of their own, because namespace and key are columns of the answer.
  static constexpr const char* columns =
      "CREATE TABLE x(severity TEXT, object TEXT, problem TEXT, namespace TEXT, key TEXT,"
      " idx INTEGER, of_namespace TEXT HIDDEN, of_key TEXT HIDDEN)";
  static constexpr int visible_columns = 6;
  static constexpr int estimated_cost = 100;
  static constexpr int estimated_rows = 1000;

  enum Argument : int { arg_namespace, arg_key };
  static constexpr int argument_count = 2;

  static Cursor& cursor_of(sqlite3_vtab_cursor* base) { return *static_cast<Cursor*>(base); }

  static int best_index(sqlite3_vtab*, sqlite3_index_info* info) {
    return plan_arguments(info, visible_columns, argument_count);
  }

  static int filter(sqlite3_vtab_cursor* base, int given, const char*, int,
                    sqlite3_value** values) {
    VerifyCursor& cursor = cursor_of(base);
    cursor.at_row = false;
    cursor.verifier.reset();
    auto arguments = arguments_of<argument_count>(given, values);
    SqlCall call(connection_of(base->pVtab), arguments);
    const VerifyRange range{call.is_null(arg_namespace) ? "" : call.ns(),
                            call.is_null(arg_key) ? "" : call.key(arg_key, reasons::bad_key)};
    if (!call.ok()) {
      return call.failure().raise(base->pVtab);
    }
    const LimitScope limits(call.db());
    cursor.verifier.emplace(call.connection(), range);
    return next(base);
  }

  static int next(sqlite3_vtab_cursor* base) {
    const LimitScope limits(connection_of(base->pVtab)->db);
    VerifyCursor& cursor = cursor_of(base);
    cursor.finding = cursor.verifier->next();
    cursor.at_row = cursor.finding.has_value();
    ++cursor.rowid;
    return result_code_of(cursor.verifier->call(), base->pVtab);
  }

  static int column(sqlite3_vtab_cursor* base, sqlite3_context* context, int number) {
    const Finding& found = *cursor_of(base).finding;
    // SQLite compares the arguments too, if a condition repeats one.
    const VerifyRange& range = cursor_of(base).verifier->range();
    const Field fields[] = {
        found.severity,          found.object, found.problem,          text_or_null(found.ns),
        text_or_null(found.key), found.idx,    text_or_null(range.ns), text_or_null(range.key)};
    put_column(context, fields[number]);
    return SQLITE_OK;
  }
};

}  // namespace

int register_verify_table(Connection* connection) {
  return register_module<VerifyTable>(connection, "fence_verify");
}

}  // namespace fence

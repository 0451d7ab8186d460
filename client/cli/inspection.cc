// The commands that look once.
#include "client/cli/progress.h"
#include "client/cli/views.h"
#include "client/src/opening.h"

namespace fence::cli {

namespace {

Section findings_of(const char* label, const Database& database, const std::string& sql,
                    const Values& values = {}) {
  Section section{"findings", {}, Section::Form::records};
  section.result =
      with_progress(label, {}, [&] { return section.spool.read(database, sql, values); });
  return section;
}

Exit show_findings(const Section& findings, const Arguments& arguments) {
  show({findings}, arguments);
  bool harmless = true;
  findings.each_row([&](const Values& row) { harmless = harmless && row[0].text() == "info"; });
  return harmless ? Exit::done : Exit::found;
}

// What runs or waits: leases, campaigns, jobs and fleets.
Report activity(const Views& views, const Arguments& arguments, int64_t most_jobs) {
  Report report = {views.leases(), views.campaigns("namespace, key, position")};
  for (const Report& more :
       {job_sections(views, arguments, most_jobs), fleet_sections(views.database(), arguments)}) {
    report.insert(report.end(), more.begin(), more.end());
  }
  return report;
}

// The keys come first, so that the rest is still on the screen at the end.
Report full_listing(const Views& views, const Arguments& arguments) {
  const Section keys = views.noting_unknown_key(views.with_shards(views.keys()));
  Report report = activity(views, arguments, arguments.number("limit", INT64_MAX));
  report.insert(report.begin(), {views.description(), keys});
  return report;
}

// Released keys can be millions, so the database counts them.
Report overview(const Views& views, const Arguments& arguments) {
  const int64_t most = arguments.number("limit", 100);
  Report report = activity(views, arguments, most);
  report.insert(report.begin(), views.description());
  report.push_back(views.with_shards(views.owned_keys(most)));
  if (const Section others = views.ownerless_counts();
      !others.result.rows.empty() || others.has_more) {
    report.back().if_empty = "none with an owner";
    report.push_back(others);
  } else {
    report.back() = views.noting_unknown_key(report.back());
  }
  if (!arguments.has("limit")) {
    for (Section& section : report) {
      section.if_more += "; use --limit or --all";
    }
  }
  return report;
}

}  // namespace

Exit status(const Arguments& arguments) {
  const Views views(arguments);
  const bool full = arguments.has("all") || arguments.has("json") || views.names_one_key();
  return show(full ? full_listing(views, arguments) : overview(views, arguments), arguments);
}

Exit holders(const Arguments& arguments) {
  const Views views(arguments);
  const bool uses_operands = views.database().engine() == Engine::postgresql;
  return show({uses_operands ? views.noting_unknown_key(views.holders()) : views.holders()},
              arguments);
}

Exit shards(const Arguments& arguments) {
  const Views views(arguments);
  return show({views.executors(), views.shards()}, arguments);
}

Exit locks(const Arguments& arguments) {
  const Views views(arguments);
  return show({views.delegations(), views.waiters()}, arguments);
}

Exit refusals(const Arguments& arguments) {
  const Views views(arguments);
  return show({views.noting_unknown_key(views.refusals()), views.counts()}, arguments);
}

Exit verify(const Arguments& arguments) {
  Options options;
  options.timeout = Duration(most_ms);
  const Database database = arguments.open_to_read(options);
  Values names(arguments.operands().begin(), arguments.operands().end());
  names.resize(2);
  if (arguments.operands().size() == 1 && names[0].text().find('/') != std::string::npos) {
    // It is NAMESPACE/KEY unless a namespace has that name, which would sort last.
    Views(arguments).keys().each_row([&](const Values& row) {
      names = {row[0], row[0].text() == arguments.operands()[0] ? Value() : row[1]};
    });
  }
  const std::string sql = "SELECT severity, object, problem, namespace, key, idx FROM " +
                          database.qualified("fence_verify($1, $2)");
  const Section findings = findings_of("verifying", database, sql, names);
  if (findings.result.rows.empty() && !names[0].is_null() &&
      Views(arguments, 1).keys().result.rows.empty()) {
    throw ProgrammingError(
        "no matching key to verify; hint: run `fence status --all` to list the keys");
  }
  return show_findings(findings, arguments);
}

Exit doctor(const Arguments& arguments) {
  Options options;
  options.any_host = true;
  const Database database = arguments.open_any_release(options);
  // An old schema's own function would be refused, or would miss that it is old.
  if (database.engine() == Engine::postgresql && is_too_old(database)) {
    const Result finding{{"severity", "object", "problem", "repair"},
                         {{"error", "fence", too_old, "-- run `fence install`"}}};
    return show_findings({"findings", finding, Section::Form::records}, arguments);
  }
  const std::string sql = "SELECT * FROM " + database.qualified("fence_doctor()");
  return show_findings(findings_of("examining", database, sql), arguments);
}

}  // namespace fence::cli

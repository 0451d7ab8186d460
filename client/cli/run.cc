// `fence run`: runs a command while this process owns a key.
#include <atomic>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <mutex>

#include "client/cli/address.h"
#include "client/cli/process_group.h"
#include "client/cli/progress_file.h"
#include "client/cli/views.h"
#include "client/src/access.h"
#include "client/src/attempts.h"
#include "client/src/failure.h"
#include "client/src/lease/timing.h"
#include "client/src/warnings.h"
#include "core/base/writer.h"
#include "core/lease/lease.h"
#include "fence/session.h"

namespace fence::cli {

namespace {

// The fingerprints of the writers of all runs that this process is inside.
constexpr const char* outer_runs = "FENCE_RUNS";

void warn_of_outage(const Arguments& arguments, const OutageEvent& event) {
  if (!arguments.has("json")) {
    warn(arguments, event.message);
    return;
  }
  std::vector<std::string> names = {"warning", "event", "label", "host", "duration_ms"};
  Values fields = {printable(event.message), event.name, event.label, event.host,
                   event.duration.count()};
  if (!event.code.empty()) {
    names.emplace_back("code");
    fields.emplace_back(event.code);
  }
  std::fprintf(stderr, "%s\n", json_line(names, fields).c_str());
}

// Each retry of a release fails in the same way.
void warn_anew(const Arguments& arguments, const std::exception& error) {
  static std::mutex mutex;
  static std::string last;
  static Instant last_seen;
  const std::lock_guard lock(mutex);
  if (error.what() != last || now() > last_seen + std::chrono::minutes(1)) {
    warn(arguments, error.what());
  }
  last = error.what();
  last_seen = now();
}

// Only so that no sum overflows. The database treats all that are this long alike.
constexpr std::chrono::hours longest_interval(24 * 100'000'000LL);

// A stall can be found this much too early or too late.
constexpr Duration longest_progress_poll{100};

// What the flags ask for.
struct Plan {
  explicit Plan(const Arguments& arguments) {
    session.lease = arguments.duration("lease", Duration(least_key_lease_ms), Bare::refused)
                        .value_or(Duration(default_key_lease_ms));
    session.label = arguments.text("label");
    session.on_error = [&arguments](const std::exception& error) { warn_anew(arguments, error); };
    if (arguments.has("no-wait") && arguments.has("wait")) {
      throw ProgrammingError("--wait and --no-wait cannot be used together");
    }
    acquiring.wait = arguments.has("no-wait")
                         ? Duration(0)
                         : arguments.duration("wait", Duration(0), Bare::refused);
    acquiring.max_hold = arguments.duration("max-hold", Duration(1), Bare::refused);
    max_stall = arguments.duration("max-stall", Duration(1), Bare::refused, longest_interval);
    if (max_stall ? arguments.text("progress-file").empty() : arguments.has("progress-file")) {
      throw ProgrammingError("--max-stall TIME and --progress-file PATH must be used together");
    }
    if (max_stall && *max_stall < session.lease) {
      throw ProgrammingError("--max-stall must be at least the lease of " +
                             std::to_string(session.lease.count()) +
                             "ms; hint: raise it, or lower --lease");
    }
    acquiring.on_lost = [](const Error& /*loss*/) { ProcessGroup::wake(); };
    acquiring.cancellation = cancellation;
    schedule.tick = arguments.tick("tick");
    schedule.min_interval =
        arguments.duration("min-interval", Duration(1), Bare::refused, longest_interval);
    if (arguments.has("skip-status")) {
      skip_status = static_cast<Exit>(arguments.number("skip-status", 0, 0, 255));
    }
  }

  bool is_scheduled() const { return schedule.tick || schedule.min_interval; }

  Cancellation cancellation;
  SessionOptions session;
  std::optional<Duration> max_stall;
  AcquireOptions acquiring;
  Schedule schedule;
  std::optional<Exit> skip_status;
};

constexpr const char* nested_run =
    "this command runs inside a `fence run` that owns the same key, so it would wait for itself; "
    "hint: remove the inner `fence run`, or give it another key";

// owner: the fingerprint of a writer.
bool is_outer_run(const std::string& owner) {
  return !owner.empty() && environment(outer_runs).find(owner) != std::string::npos;
}

// Whether an outer run owns the key. The database is asked, because two URLs can name the same one.
bool is_nested(const Database& database, const Arguments& arguments) {
  if (environment(outer_runs).empty()) {
    return false;
  }
  const std::string sql = "SELECT writer FROM " + database.qualified("fence_leases") +
                          " WHERE namespace = $1 AND key = $2";
  const Values key = {arguments.operands()[0], arguments.operands()[1]};
  return is_outer_run(read_primary(database, sql, key).value().text());
}

// The job has been skipped, so a failure of this check must not change the exit status.
void warn_if_nested(const Database& database, const Arguments& arguments) {
  const auto check = [&] {
    if (is_nested(database, arguments)) {
      warn(arguments, "skipped: the caller itself holds the key, in an outer `fence run`");
    }
  };
  run_reported(check, nullptr);
}

std::vector<std::string> variables_of(const Owner& owner, const std::string& url) {
  WriterHash hash{};
  parse_writer(owner.writer(), &hash);
  const std::string outer = environment(outer_runs);
  return {"FENCE_NAMESPACE=" + owner.log().ns(),
          "FENCE_KEY=" + owner.log().key(),
          "FENCE_EPOCH=" + std::to_string(owner.epoch()),
          "FENCE_WRITER=" + owner.writer(),
          run_url_variable + ("=" + url_for_child(url)),
          outer_runs + ("=" + outer) + (outer.empty() ? "" : " ") + fingerprint(hash).text};
}

std::string reason_to_skip(const Arguments& arguments, const Plan& plan) {
  const std::string tick =
      "for tick " + tick_text(plan.schedule.tick.value_or(0)) + " or a later one";
  const std::string interval = "within " + arguments.text("min-interval");
  if (plan.schedule.tick && plan.schedule.min_interval) {
    return tick + ", or " + interval;
  }
  return plan.schedule.tick ? tick : interval;
}

// None if the job is not due, or if the wait has run out and --skip-status covers that.
std::optional<Owner> await_turn(const Session& session, const Arguments& arguments,
                                const Plan& plan) {
  const std::string& ns = arguments.operands()[0];
  const std::string& key = arguments.operands()[1];
  ProcessGroup::cancel_on_signal(plan.cancellation);
  std::string reason = reason_to_skip(arguments, plan);
  bool overtaken = false;
  const auto on_overtaken = [&](int64_t stored) {
    overtaken = true;
    reason = "for tick " + tick_text(stored) + ", which is later than tick " +
             tick_text(plan.schedule.tick.value());
  };
  std::optional<Owner> owner;
  try {
    owner = session.acquire_if_due(ns, key, plan.schedule, plan.acquiring, on_overtaken);
  } catch (const Contended& error) {
    if (error.code() == Code::contended && is_outer_run(error.detail().stored_writer)) {
      local_error(Code::contended, nested_run).raise();
    }
    // During failover_wait no other host may be running the command either.
    if (error.code() != Code::contended || !plan.skip_status ||
        std::strstr(error.what(), failover_mark) != nullptr) {
      throw;
    }
  }
  if (plan.cancellation.cancelled()) {
    throw Cancelled("the wait was cancelled");
  }
  // Ticks that have wrapped around would otherwise stop the job without a word.
  if (!owner && (overtaken || !plan.skip_status)) {
    warn(arguments, "skipped: the command has already succeeded " + reason);
  }
  return owner;
}

// The owner reports a loss when a quarter of the lease is left. That is when SIGTERM is sent;
// SIGKILL follows while a tenth is left, for the kernel to end the processes.
Instant kill_time(const Owner& owner, Duration lease) {
  const Instant before = now();
  return before + owner.remaining() - lease / 10;
}

struct Outcome {
  std::optional<Error> loss;
  // The processes that outlived the command and had to be terminated, or empty.
  std::string cut_short;
};

std::string listed(const std::vector<Process>& processes) {
  constexpr size_t most = 10;
  std::string names;
  for (size_t i = 0; i < std::min(processes.size(), most); ++i) {
    names +=
        (i == 0 ? "" : ", ") + processes[i].name + " (" + std::to_string(processes[i].id) + ")";
  }
  return names + (processes.size() > most ? " and more" : "");
}

std::vector<Process> within_reach(std::vector<Process> processes) {
  std::erase_if(processes, [](const Process& one) { return !may_signal(one.id); });
  return processes;
}

// Returns when the group is gone. What outlives the command may still be a part of its work, such
// as a compressor behind a pipe, so it gets some time under the key.
Outcome supervise(ProcessGroup* group, const Owner& owner, Duration lease,
                  std::optional<ProgressFile>& file) {
  const Duration nap = file ? std::min(lease / 20, longest_progress_poll) : lease / 20;
  const Duration grace =
      std::min<Duration>(lease - loss_after(lease) - lease / 10, std::chrono::seconds(10));
  Outcome outcome;
  std::optional<Error>& loss = outcome.loss;
  std::optional<Instant> term_at;
  std::optional<Instant> kill_at;
  do {
    const Instant before = now();
    const bool has_just_ended = group->status() && !term_at;
    if (has_just_ended || (file && file->has_changed())) {
      owner.progress();
    }
    if (has_just_ended) {
      term_at = before + (group->status() == 0 ? lease : grace);
    }
    const Instant limit = kill_time(owner, lease);
    loss = loss || !kill_at ? owner.loss() : loss;
    if (!kill_at &&
        (loss || (term_at && (before >= *term_at || ProcessGroup::has_ending_signal())))) {
      // Whoever stops the command expects its processes to be terminated.
      outcome.cut_short =
          loss || group->was_stopped() ? "" : listed(within_reach(group->processes()));
      kill_at = before + grace;
      group->signal_all(SIGTERM);
    }
    // After a refusal the key is gone already, and the command may as well clean up.
    const bool refused = loss && loss->code() != Code::none;
    group->set_deadline(refused ? *kill_at : std::min(limit, kill_at.value_or(limit)));
    ProcessGroup::wait(before + nap);
  } while (group->supervise());
  if (!kill_at && group->missed_deadline()) {
    loss = Refused("the lease was not renewed in time and may expire");
  }
  return outcome;
}

// Outlasts a short outage, since without the record the next host runs the job again.
void record_success(const Owner& owner, Duration lease) {
  const Instant end = now() + lease;
  const auto finish = [&] {
    owner.progress();  // the command has ended, so it cannot stall
    owner.finish();
  };
  try {
    attempt({INT32_MAX, Duration(10), Duration(500)}, finish, [&](const Error& error) {
      return error.kind() != ErrorKind::refused && now() < end &&
             !ProcessGroup::has_ending_signal();
    });
  } catch (const Error& error) {
    Error(error.kind(), "the command succeeded, but that may not be recorded: " + problem_of(error),
          error.detail())
        .raise();
  }
}

// The library's advice is for its callers, so the command gives its own.
std::string explained(const Error& loss, Engine engine, const std::optional<ProgressFile>& file) {
  std::string problem = problem_of(loss);
  if (loss.code() != Code::none) {
    return problem;
  }
  if (problem.find("max_hold") != std::string::npos) {
    return "the command ran for longer than --max-hold";
  }
  if (file && problem.find("max_stall") != std::string::npos) {
    return "the command stalled: " + file->silence();
  }
  return engine != Engine::sqlite
             ? problem
             : problem +
                   "; hint: SQLite cannot renew it while a transaction holds the write lock, even "
                   "one of the command itself; make --lease three times the longest transaction";
}

Exit run_as_owner(ProcessGroup* group, Owner* owner, Engine engine, const Arguments& arguments,
                  const Plan& plan) {
  const std::vector<std::string> command(arguments.operands().begin() + 2,
                                         arguments.operands().end());
  std::optional<ProgressFile> file;
  if (plan.max_stall) {
    file.emplace(arguments.text("progress-file"));
  }
  group->set_deadline(kill_time(*owner, plan.session.lease));
  group->start(command, variables_of(*owner, arguments.url()));
  const auto [loss, cut_short] = supervise(group, *owner, plan.session.lease, file);
  int status = group->status().value_or(0);
  if (!cut_short.empty()) {
    warn(arguments, "terminated what the command left running: " + cut_short +
                        "; hint: let the command wait for these processes or end them, or start "
                        "them with setsid if they do not need the key");
  }
  if (!group->not_stopped().empty()) {
    warn(arguments,
         "not permitted to stop these processes, which go on without the key: " +
             listed(group->not_stopped()) +
             "; hint: end them as their user, and start fence as a user who may kill them");
  }
  if (!cut_short.empty() || !group->not_stopped().empty()) {
    status = status == 0 ? static_cast<int>(Exit::failed) : status;
  }
  if (!loss && status == 0 && plan.is_scheduled()) {
    if (group->was_asked_to_end()) {
      warn(arguments,
           "the command exited with 0 after a signal, so the run does not count as done");
    } else {
      record_success(*owner, plan.session.lease);
    }
  }
  bool released = true;
  run_reported([&] { released = owner->release(); }, plan.session.on_error);
  if (loss) {
    throw Refused("ownership was lost: " + explained(*loss, engine, file), loss->detail());
  }
  if (!released) {
    throw Refused(
        "ownership was lost: the key was taken over or released while the command was running");
  }
  if (group->start_error() != 0) {
    warn(arguments, "could not run " + command[0] + ": " + std::strerror(group->start_error()));
  }
  return static_cast<Exit>(status);
}

Exit wait_and_run(const Arguments& arguments) {
  Plan plan(arguments);
  // The session also logs a loss, which ends this command with a message of its own.
  std::atomic<bool> tells_wait = !plan.skip_status;
  plan.session.log = [&](const std::string& line) {
    if (tells_wait || says_cannot_evict(line) || line.find(stall_mark) != std::string::npos) {
      warn(arguments, line);
    }
  };
  // Both outlive the group, also when an exception passes.
  std::optional<Session> session;
  std::optional<Owner> owner;
  ProcessGroup group(arguments.has("single-child"));
  const Database database = arguments.open_to_run();
  session.emplace(database, plan.session, plan.max_stall);
  Access::state(*session)->on_outage = [&arguments](const OutageEvent& event) {
    warn_of_outage(arguments, event);
  };
  // A wait with a limit may go ahead, since the outer run may end first.
  if (!plan.acquiring.wait && is_nested(database, arguments)) {
    throw ProgrammingError(nested_run);
  }
  owner = await_turn(*session, arguments, plan);
  if (!owner) {
    warn_if_nested(database, arguments);
  }
  tells_wait = false;
  return owner ? run_as_owner(&group, &*owner, database.engine(), arguments, plan)
               : plan.skip_status.value_or(Exit::done);
}

}  // namespace

Exit run_command(const Arguments& arguments) {
  try {
    return wait_and_run(arguments);
  } catch (const Cancelled&) {
    ProcessGroup::end_by_signal();  // now that the place in line is given up
    throw;
  }
}

}  // namespace fence::cli

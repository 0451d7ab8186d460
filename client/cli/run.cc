// `fence run`: runs a command while this process owns a key.
#include <csignal>
#include <cstdio>
#include <cstring>

#include "client/cli/process_group.h"
#include "client/cli/report.h"
#include "client/src/failure.h"
#include "core/lease/lease.h"
#include "fence/owner.h"

namespace fence::cli {

namespace {

std::optional<Duration> wait_of(const Arguments& arguments) {
  if (arguments.has("no-wait") && arguments.has("wait")) {
    throw ProgrammingError("--wait and --no-wait cannot be used together");
  }
  return arguments.has("no-wait") ? Duration(0)
                                  : arguments.duration("wait", Duration(0), Bare::refused);
}

void warn(const Arguments& arguments, const std::string& text) {
  const std::string line = arguments.has("json") ? json_line({"warning"}, {printable(text)})
                                                 : "fence: " + printable(text);
  std::fprintf(stderr, "%s\n", line.c_str());
}

// The owner reports a loss when a quarter of the lease is left. That is when SIGTERM is sent;
// SIGKILL follows while a tenth is left, for the kernel to end the processes.
Instant kill_time(const Owner& owner, Duration lease) {
  const Instant before = now();
  return before + owner.remaining() - lease / 10;
}

// Returns when the group is gone, with the loss if that came before the command's end. What the
// command leaves behind in its group is ended in the same way as after a loss.
std::optional<Error> supervise(ProcessGroup* group, const Owner& owner, Duration lease) {
  const Duration grace = std::min<Duration>(lease / 4 - lease / 10, std::chrono::seconds(10));
  std::optional<Error> loss;
  std::optional<Instant> end;
  do {
    const Instant before = now();
    const Instant limit = kill_time(owner, lease);
    loss = group->status() ? loss : owner.loss();
    if (!end && (loss || group->status())) {
      end = before + grace;
      group->signal(SIGTERM);
    }
    // After a refusal the key is gone already, and the command may as well clean up.
    const bool refused = loss && loss->code() != Code::none;
    group->set_deadline(refused ? *end : std::min(limit, end.value_or(limit)));
    ProcessGroup::wait(before + lease / 20);
  } while (group->supervise());
  return loss;
}

}  // namespace

Exit run_command(const Arguments& arguments) {
  const std::vector<std::string>& operands = arguments.operands();
  const Duration lease = arguments.duration("lease", Duration(least_key_lease_ms), Bare::refused)
                             .value_or(Duration(default_key_lease_ms));
  const std::optional<Duration> wait = wait_of(arguments);
  OwnerOptions options;
  options.lease = lease;
  options.on_lost = [](const Error& /*loss*/) { ProcessGroup::wake(); };
  options.on_error = [&](const std::exception& error) { warn(arguments, error.what()); };

  std::optional<Owner> owner;  // outlives the group, also when an exception passes
  ProcessGroup group;
  owner = Owner::acquire(arguments.open({}, {}, Fencing::required), operands[0], operands[1],
                         options, wait);
  group.set_deadline(kill_time(*owner, lease));
  group.start({operands.begin() + 2, operands.end()},
              {"FENCE_NAMESPACE=" + operands[0], "FENCE_KEY=" + operands[1],
               "FENCE_EPOCH=" + std::to_string(owner->epoch()), "FENCE_WRITER=" + owner->writer()});
  std::optional<Error> loss = supervise(&group, *owner, lease);
  if (!loss && group.missed_deadline()) {
    loss = Refused("the lease was not renewed in time and may expire");
  }
  run_reported(
      [&] {
        if (!owner->release() && !loss) {
          loss = Refused("the key was taken over or released while the command was running");
        }
      },
      options.on_error);
  if (loss) {
    // The advice is for callers of the library.
    throw Refused("ownership was lost: " + problem_of(*loss), loss->detail());
  }
  if (group.start_error() != 0) {
    warn(arguments, "could not run " + operands[2] + ": " + std::strerror(group.start_error()));
  }
  return static_cast<Exit>(group.status().value());
}

}  // namespace fence::cli

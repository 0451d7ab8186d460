#include "client/cli/commands.h"

namespace fence::cli {

const std::vector<Command> commands = {
    {"run", "NAMESPACE KEY -- COMMAND...", "lNTmSHMPLC", run_command,
     "run a command as the only owner of a key",
     "Waits until it can acquire the key, then runs COMMAND with FENCE_NAMESPACE, FENCE_KEY, "
     "FENCE_EPOCH, FENCE_WRITER and FENCE_RUN_URL set. Renews the lease and forwards signals while "
     "the command runs, and releases the key when it ends. If the lease cannot be renewed, the "
     "command's processes receive SIGTERM and then SIGKILL before the lease expires. Processes "
     "that outlive a successful command get one lease to end; then the run fails. The exit "
     "status is that of the command (128+N after signal N; 126 or 127 if it cannot be run), 5 if "
     "the key is busy, or 3 if ownership was lost. With --tick or --min-interval, hosts that run "
     "the same line run COMMAND once: the others wait, and skip it with status 0 when it has "
     "succeeded. A run does not count if COMMAND fails, or exits after a signal was forwarded to "
     "it. With --max-stall and --progress-file, COMMAND shows progress by creating the file or "
     "changing its modification time, as touch does. If it stalls, renewals stop and ownership is "
     "lost."},
    {"status", "[NAMESPACE] [KEY]", "nA", status, "show leases, jobs, fleets and owners",
     "Prints the running leases, the campaigns that wait, the jobs and the fleets, then the keys "
     "that have an owner, and a count of the others for each namespace. Jobs and keys stop at 100 "
     "rows unless --limit is given. With --all, --json or a KEY, it lists every matching key. "
     "Also shows each owner's label, how long it has held the key, the length of its log, the "
     "engine, the versions and whether fencing is available. Times are measured by the database's "
     "clock. Writers are shown as fingerprints. NAMESPACE/KEY in one word works too. "
     "In a shard space, it adds each key's shard and the address of that shard's owner. "
     "For a scheduled job, it shows the last success, the tick, the current run and whether an "
     "attempt has failed since; failed and running jobs come first. "
     "For a fleet, it counts the members and shards of each label, and lists the shards without an "
     "owner. A label with 0 members has left, but still holds shards."},
    {"history", "[NAMESPACE] [KEY]", "nag", history,
     "show who had each key, and why it changed hands",
     "Prints the latest ended ownerships, oldest first: when each ended, the owner's label, how "
     "long it held the key, the cause and the successor. The history of one key ends with its "
     "current owner, or with the last one if it has none. "
     "NAMESPACE/KEY in one word works too. With --timeline, draws how many keys of the namespace "
     "each label held, and where it lost them; --limit then counts lanes (default: 20)."},
    {"holders", "[NAMESPACE] [KEY]", "n", holders, "list open transactions that have used a key",
     "Shows whether each transaction belongs to the current owner or to a superseded one. On "
     "SQLite, ignores the operands and shows the process that has held the write lock for a second "
     "without writing."},
    {"shards", "[SPACE]", "n", shards, "list executors with their leases and shards",
     "Remaining and elapsed times are measured by the database's clock."},
    {"locks", "[SCOPE] [KEY]", "n", locks, "list the holders and waiters of record locks",
     "Shows only the locks that this database granted. If there are several homes, run it on "
     "each."},
    {"refusals", "[NAMESPACE] [KEY]", "n", refusals,
     "show recent refusals and counts by error code",
     "PostgreSQL keeps the last 512 refusals until the server restarts. SQLite keeps refusals in "
     "the connection that was refused, so this command cannot show them."},
    {"top", "", "nic", top, "monitor owners, leases, waiters and refusals",
     "Shows labels and times as status does, and the first campaigns of each line. "
     "Refreshes until you press Ctrl-C. With --json, prints one object per refresh, each on one "
     "line."},
    {"tail", "NAMESPACE KEY", "nfi", tail, "print the last entries of a log",
     "Prints the last --limit entries, one per line: idx, epoch and payload. "
     "With --json, each line is an object in which payload_hex holds the bytes and payload is null "
     "unless they are valid UTF-8. With --follow, an entry that is stored later below the last "
     "printed idx is not shown. It warns on standard error if the log is trimmed past that idx, "
     "deleted or set back, and prints no entry twice."},
    {"verify", "[NAMESPACE] [KEY]", "", verify, "check stored data for corruption",
     "Makes no changes. Exits with status 1 if any finding has a severity above info."},
    {"doctor", "", "", doctor, "find unsafe configuration and suggest repairs",
     "Makes no changes. Exits with status 1 if any finding has a severity above info. On SQLite, "
     "it cannot check the settings of other connections."},
    {"claim", "NAMESPACE KEY EPOCH", "", claim, "take ownership of a key at the given epoch",
     "Claims the key for the writer in FENCE_WRITER. If that is not set, generates a writer and "
     "prints it. Keep the writer secret; drain and evict need it."},
    {"drain", "NAMESPACE KEY EPOCH", "w", drain, "wait for superseded owners' transactions to end",
     "FENCE_WRITER must hold the current owner's writer. Does not terminate any session. Exits "
     "with status 1 on timeout. On SQLite, it only checks ownership, because no earlier write "
     "transaction can outlast a claim."},
    {"evict", "NAMESPACE KEY EPOCH", "", evict, "terminate stalled transactions that used a key",
     "FENCE_WRITER must hold the current owner's writer. Terminates the sessions that have been "
     "waiting for their client for at least fence.evict_after. On SQLite, it only checks "
     "ownership, because no earlier write transaction can outlast a claim. To remove the frozen "
     "owner of a lease, use depose."},
    {"depose", "NAMESPACE KEY [EPOCH]", "", depose, "end the current ownership of a key",
     "The owner's later writes are refused, and the first waiter can take the key at once. With "
     "EPOCH, does nothing unless that is the key's epoch, so a successor is never deposed by "
     "mistake. If the namespace is bound to a shard space, recalls the key's whole shard instead, "
     "and names it; EPOCH is then the shard's. Exits with status 1 if it deposed no owner. It "
     "needs no FENCE_WRITER."},
    {"sweep", "NAMESPACE", "oJ", sweep, "remove old keys that hold no data",
     "Removes the keys that were last acquired, released or deposed at least --older-than ago, and "
     "prints their number. A key stays if it has values or a log, if its lease ended less than "
     "that long ago, or if a transaction uses it. An owner without a lease loses its key at that "
     "age, and new keys need an epoch above those of the removed ones. This cannot be undone, so "
     "first read \"Sweeping old keys\" in the manual. It commits after every 250 keys, and is safe "
     "to interrupt and to run again."},
    {"adopt", "", "y", adopt, "allow writes in a restored or copied database",
     "Use it only when the original database is permanently out of service, and confirm that with "
     "--yes. Otherwise each key would have an owner in both databases. Afterwards, each key must "
     "be claimed at a higher epoch. PostgreSQL only."},
    {"install", "", "e", install, "install or upgrade Fence in a database",
     "On PostgreSQL, runs CREATE EXTENSION, which requires a superuser and the extension's files "
     "on the server, and updates an extension that is older than 0.4.0. With --edition sql, or if "
     "the database has the SQL edition, installs or upgrades that edition instead, which requires "
     "only the CREATE privilege on the database. On SQLite, creates the file if needed, sets WAL "
     "mode, and installs or upgrades Fence's tables. It is safe to run again."},
    {"demo", "", "", demo, "show how a paused owner's write is refused",
     "Runs two processes on a temporary SQLite file and pauses one with SIGSTOP. With --url, uses "
     "the namespace fence-demo in that database instead. FENCE_URL and DATABASE_URL are ignored."},
    {"completion", "SHELL", "", completion, "print the completion script for bash, zsh or fish",
     "To enable completion in the current shell, run eval \"$(fence completion bash)\", eval "
     "\"$(fence completion zsh)\" or fence completion fish | source."},
    {"manual", "", "", manual, "print the manual page",
     "To read the page without installing it, run: fence manual | man -l -"},
};

const std::vector<Flag> flags = {
    {"url", 'd', "URL", "sqlite:PATH or postgresql://HOST/DB (default: FENCE_URL)"},
    {"json", 'j', "", "print JSON, with epochs and idx as decimal strings"},
    {"timeout", 't', "TIME", "statement timeout (default: 30s; verify: 24h)"},
    {"limit", 'n', "N", "rows per table (default: all; status 100, history 50, tail 10, top 8)"},
    {"all", 'A', "", "list every key and job, also keys without an owner"},
    {"since", 'a', "TIME", "only the last TIME, or from a time such as 2026-12-31T16:00Z"},
    {"timeline", 'g', "", "draw a lane for each label"},
    {"follow", 'f', "", "keep printing new entries"},
    {"interval", 'i', "TIME", "time between refreshes (default: 1s)"},
    {"count", 'c', "N", "exit after N refreshes"},
    {"wait", 'w', "TIME", "maximum time to wait (default: 10s)"},
    {"lease", 'l', "TIME", "lease duration, 100ms to 24h (default: 30s)"},
    {"wait", 'w', "TIME", "maximum time to wait for the key (default: no limit)", "run"},
    {"no-wait", 'N', "", "exit with status 5 if the key is busy"},
    {"tick", 'T', "TICK", "skip if this integer or date (2027-01-31), or a later one, is done"},
    {"min-interval", 'm', "TIME", "skip if a successful run began less than TIME ago"},
    {"skip-status", 'S', "N",
     "exit with N after a skip or a wait for another owner; only warnings are logged"},
    {"max-hold", 'H', "TIME", "end the command, with status 3, after TIME"},
    {"max-stall", 'M', "TIME", "stop renewing after TIME without progress; at least --lease"},
    {"progress-file", 'P', "PATH", "the file that the command touches to show progress"},
    {"single-child", 'C', "", "forward TERM, HUP, USR1 and USR2 to the command, not its group"},
    {"label", 'L', "TEXT", "name shown by status and to waiters (default: HOST:PID)"},
    {"older-than", 'o', "TIME", "the least age of a key to remove, such as 1d (required)"},
    {"jobs", 'J', "", "also remove jobs with ticks, which can then run again"},
    {"yes", 'y', "", "confirm that the original database is out of service"},
    {"edition", 'e', "NAME", "extension, or sql for managed PostgreSQL (default: as installed)"},
    {"help", 'h', "", "show help for a command"},
    {"version", 'V', "", "print the version"},
};

bool takes(const Command* command, const Flag& flag) {
  if (flag.only_of != nullptr) {
    return command != nullptr && std::string(command->name) == flag.only_of;
  }
  const std::string common = "djthV";
  return (common + (command == nullptr ? "" : command->letters)).find(flag.letter) !=
         std::string::npos;
}

const std::vector<const char*> exit_texts = {
    "success",
    "verify or doctor found a problem, or drain, depose or demo did not succeed",
    "invalid argument, missing privilege or incorrect configuration",
    "refused by Fence",
    "connection to the database failed",
    "busy; try again",
    "outcome unknown; the change may have been committed",
    "any other failure",
};

}  // namespace fence::cli

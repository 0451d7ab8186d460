#include "client/cli/commands.h"

namespace fence::cli {

const std::vector<Command> commands = {
    {"run", "NAMESPACE KEY -- COMMAND...", "lN", run_command,
     "run a command as the only owner of a key",
     "Waits for the key, runs COMMAND with FENCE_NAMESPACE, FENCE_KEY, FENCE_EPOCH and "
     "FENCE_WRITER set, renews the lease, and releases the key. Signals are forwarded. If the "
     "lease cannot be renewed, the command's process group gets TERM and then KILL before the "
     "lease can expire. Exits with the command's status (128+N after signal N; 126 or 127 if it "
     "cannot be run), with 5 if the key is busy, and with 3 if ownership was lost."},
    {"status", "[NAMESPACE] [KEY]", "n", status, "who owns which key, and how long its log is",
     "Also the running leases, the engine, the versions, and whether the database can fence. "
     "Writers are shown as fingerprints."},
    {"holders", "[NAMESPACE] [KEY]", "n", holders, "open transactions that have used a key",
     "Each is current or superseded. On SQLite: the process that has held the write lock for a "
     "second without writing, whatever its key."},
    {"shards", "[SPACE]", "n", shards, "executors, their leases and their shards",
     "Times are what is left, or has passed, by the clock of the database."},
    {"locks", "[SCOPE] [KEY]", "n", locks, "who holds record locks, and who waits",
     "Of this database; ask each home for its own."},
    {"refusals", "[NAMESPACE] [KEY]", "n", refusals,
     "the newest refusals, and a count for each code",
     "PostgreSQL keeps 512 until the server restarts. SQLite keeps them in the connection that was "
     "refused, where this command cannot see them."},
    {"top", "", "nic", top, "owners, leases, waits and refusals, live",
     "Until Ctrl-C. With --json each picture is an object on a line of its own."},
    {"tail", "NAMESPACE KEY", "nfi", tail, "the last entries of a log",
     "Those at the last --limit idx, a line each: idx, epoch, payload. With --json an object a "
     "line, where payload is null unless it is UTF-8 and payload_hex has the bytes. What is stored "
     "later below the last idx is not followed."},
    {"verify", "[NAMESPACE] [KEY]", "", verify, "look for damage in what is stored",
     "Changes nothing. Exits with 1 where it finds more than an info."},
    {"doctor", "", "", doctor, "what could undo the protection, and its repair",
     "Changes nothing. Exits with 1 where it finds more than an info. On SQLite it cannot see how "
     "other connections are set up."},
    {"claim", "NAMESPACE KEY EPOCH", "", claim, "take a key from its owner",
     "As the writer in FENCE_WRITER. Without that a new one is drawn and printed: it is a secret, "
     "and drain and evict need it."},
    {"drain", "NAMESPACE KEY EPOCH", "w", drain,
     "wait until earlier owners have no transaction left",
     "As the owner: its writer stands in FENCE_WRITER. Ends nobody. Exits with 1 where the time "
     "runs out. On SQLite none outlasts a claim."},
    {"evict", "NAMESPACE KEY EPOCH", "", evict, "end frozen transactions that have used a key",
     "As the owner: its writer stands in FENCE_WRITER. Ends the sessions that have waited for "
     "their client for fence.evict_after. On SQLite none outlasts a claim."},
    {"adopt", "", "y", adopt, "let a restored or copied database take writes",
     "Only where the original is out of use for good, which --yes confirms: else both have owners. "
     "Each key is then claimed at a higher epoch. PostgreSQL only."},
    {"install", "", "", install, "put Fence into a database",
     "CREATE EXTENSION, for superusers. On SQLite it makes the file, sets WAL mode, and installs "
     "or upgrades the tables of Fence. Harmless when repeated."},
    {"demo", "", "", demo, "see a paused writer refused after a takeover",
     "Two processes and a real SIGSTOP, on a temporary SQLite file. With --url, never by "
     "FENCE_URL, on that database, in the namespace fence-demo."},
    {"completion", "SHELL", "", completion, "print the completion script for bash, zsh or fish",
     "For this shell only: eval \"$(fence completion bash)\", likewise for zsh; fence completion "
     "fish | source."},
    {"manual", "", "", manual, "print the manual page",
     "To read it without installing it: fence manual | man -l -"},
};

const std::vector<Flag> flags = {
    {"url", 'd', "URL", "sqlite:PATH or postgresql://HOST/DATABASE; default: FENCE_URL"},
    {"json", 'j', "", "JSON for programs; epochs and idx are decimal strings"},
    {"timeout", 't', "MS", "for one statement; default 30000, of verify a day"},
    {"limit", 'n', "N", "rows of each table; default all, of tail 10, of top 8"},
    {"follow", 'f', "", "go on printing new entries"},
    {"interval", 'i', "MS", "between two looks; default 1000"},
    {"count", 'c', "N", "end after so many pictures"},
    {"wait", 'w', "MS", "how long to wait; default 10000"},
    {"lease", 'l', "TIME", "100ms to 24h, in ms, s, m or h; default 30s"},
    {"wait", 'w', "TIME", "how long run waits for the key; default no limit", "run"},
    {"no-wait", 'N', "", "exit with 5 if the key is busy"},
    {"yes", 'y', "", "the original is out of use"},
    {"help", 'h', "", "describe the command"},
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
    "done",
    "verify or doctor found something, drain ran out of time, or the demo went wrong",
    "a wrong argument, right or set-up",
    "refused by Fence",
    "the database was not reached",
    "busy: try again",
    "no answer came: it may have been done",
    "any other failure",
};

}  // namespace fence::cli

// What `fence` can do. The parser, the help, the manual and the completions are made of these
// tables.
#ifndef FENCE_CLI_COMMANDS_H
#define FENCE_CLI_COMMANDS_H

#include <string>
#include <vector>

namespace fence::cli {

class Arguments;

enum class Exit { done, found, usage, refused, connection, busy, unknown, failed };

struct Flag {
  const char* name;
  char letter;
  const char* value;  // what it takes; "": nothing
  const char* text;
  const char* only_of = nullptr;  // a command for which the name has a meaning of its own
};

struct Command {
  const char* name;
  const char* operands;  // those in brackets may be left out; after --, one or more words
  const char* letters;   // of the flags that it takes beside the common ones
  Exit (*run)(const Arguments&);
  const char* summary;
  const char* text;
};

// Whether the command takes the flag; of nullptr: whether all do.
bool takes(const Command* command, const Flag& flag);

extern const std::vector<Command> commands;
extern const std::vector<Flag> flags;
extern const std::vector<const char*> exit_texts;  // by Exit

// inspection.cc
Exit status(const Arguments& arguments);
Exit holders(const Arguments& arguments);
Exit shards(const Arguments& arguments);
Exit locks(const Arguments& arguments);
Exit refusals(const Arguments& arguments);
Exit verify(const Arguments& arguments);
Exit doctor(const Arguments& arguments);
// history.cc
Exit history(const Arguments& arguments);
// live.cc
Exit tail(const Arguments& arguments);
Exit top(const Arguments& arguments);
// ownership.cc
Exit claim(const Arguments& arguments);
Exit drain(const Arguments& arguments);
Exit evict(const Arguments& arguments);
Exit depose(const Arguments& arguments);
Exit adopt(const Arguments& arguments);
// sweep.cc
Exit sweep(const Arguments& arguments);
// install.cc
Exit install(const Arguments& arguments);
// run.cc. Returns the status of the command, which need not be an enumerator.
Exit run_command(const Arguments& arguments);
// demo.cc
Exit demo(const Arguments& arguments);
// help.cc
Exit completion(const Arguments& arguments);
Exit manual(const Arguments& arguments);
// Of one command, or (nullptr) of all.
std::string help(const Command* command);

}  // namespace fence::cli

#endif

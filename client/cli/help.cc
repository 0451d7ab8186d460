// The tables of commands.h for people, for man, and for shells.
#include <sstream>

#include "client/cli/report.h"

namespace fence::cli {

namespace {

constexpr const char* purpose =
    "inspect and manage key ownership in a PostgreSQL or SQLite database";

constexpr const char* time_text =
    "TIME is one or more numbers, each with a unit (ms, s, m or min, h, d, w) or its full name, as "
    "in 1h30m, 1.5s or \"2 days\". A bare number means milliseconds, but --since, --older-than and "
    "the options that are specific to run need a unit.";

constexpr const char* url_text =
    "URL can also be that of SQLAlchemy, JDBC or Prisma, or \"host=HOST dbname=DB\". If neither "
    "--url, FENCE_URL nor PGHOST names a database, DATABASE_URL is read.";

constexpr const char* shells = "bash zsh fish";

std::string joined(const std::string& first, const std::string& second) {
  return second.empty() ? first : first + " " + second;
}

// Options go before a `--`.
std::string with_options(const Command& command, const std::string& options) {
  std::string usage = joined(command.name, command.operands);
  return usage.insert(std::min(usage.find(" -- "), usage.size()), options);
}

std::string spelled(const Flag& flag) {
  return joined(std::string("-") + flag.letter + ", --" + flag.name, flag.value);
}

std::string item(std::string term, size_t width, const std::string& text) {
  term += term.size() < width ? std::string(width - term.size(), ' ')
                              : "\n" + std::string(width + 2, ' ');
  return "  " + term + text + "\n";
}

std::string wrapped(const std::string& text) {
  std::istringstream words(text);
  std::string lines;
  std::string line;
  for (std::string word; words >> word; line += (line.empty() ? "" : " ") + word) {
    if (line.size() + word.size() >= 80) {
      lines += line + "\n";
      line.clear();
    }
  }
  return lines + line + "\n";
}

std::string flags_of(const Command* command) {
  std::string names;
  for (const Flag& flag : flags) {
    names += takes(command, flag) ? std::string(" --") + flag.name : "";
  }
  return names;
}

std::string roff_item(const std::string& term, const std::string& text) {
  const std::string item = ".TP\n.B " + term + "\n" + text + "\n";
  std::string escaped;
  for (const char letter : item) {
    escaped += letter == '-' ? "\\-" : std::string(1, letter);
  }
  return escaped;
}

std::string for_bash() {
  std::string names;
  std::string cases;
  for (const Command& command : commands) {
    names += std::string(" ") + command.name;
    cases += std::string("    ") + command.name + ") offered='" +
             (command.run == completion ? shells : flags_of(&command)) + "'; break ;;\n";
  }
  return "_fence() {\n"
         "  local word offered='" +
         names +
         "'\n"
         "  for word in \"${COMP_WORDS[@]:1:$((COMP_CWORD - 1))}\"; do\n"
         "    case $word in\n" +
         cases +
         "    esac\n"
         "  done\n"
         "  case ${COMP_WORDS[COMP_CWORD - 1]} in -d | --url) offered='sqlite: postgresql://' ;;\n"
         "    -e | --edition) offered='extension sql' ;; esac\n"
         "  COMPREPLY=($(compgen -W \"$offered\" -- \"${COMP_WORDS[COMP_CWORD]}\"))\n"
         "}\n"
         "complete -o default -F _fence fence\n";
}

std::string for_fish() {
  std::ostringstream script;
  script << "complete -c fence -f\n"
         << "complete -c fence -n '__fish_seen_subcommand_from completion' -a '" << shells << "'\n"
         << "complete -c fence -l edition -xa 'extension sql'\n";
  for (const Command& command : commands) {
    script << "complete -c fence -f -n __fish_use_subcommand -a " << command.name << " -d \""
           << command.summary << "\"\n";
  }
  for (const Flag& flag : flags) {
    script << "complete -c fence -s " << flag.letter << " -l " << flag.name
           << (*flag.value == '\0' ? "" : " -rF") << " -d \"" << flag.text << "\"\n";
  }
  return script.str();
}

}  // namespace

std::string help(const Command* command) {
  std::string text;
  if (command == nullptr) {
    text = std::string("usage: fence COMMAND [OPERAND]... [OPTION]...\n") + purpose + "\n\n";
    for (const Command& one : commands) {
      text += item(joined(one.name, one.operands), 29, one.summary);
    }
  } else {
    text = "usage: fence " + with_options(*command, " [OPTION]...") + "\n" + command->summary +
           "\n\n" + wrapped(command->text);
  }
  text += "\noptions:\n";
  for (const Flag& flag : flags) {
    text += takes(command, flag) ? item(spelled(flag), 19, flag.text) : "";
  }
  text += "\n" + wrapped(url_text) + "\n" + wrapped(time_text) + "\nexit status:\n";
  for (size_t status = 0; status < exit_texts.size(); ++status) {
    text += item(std::to_string(status), 3, exit_texts[status]);
  }
  return text;
}

Exit manual(const Arguments& /*arguments*/) {
  std::string page =
      std::string(".TH FENCE 1 \"\" \"Fence " FENCE_VERSION "\"\n.SH NAME\nfence \\- ") + purpose +
      "\n.SH SYNOPSIS\n.B fence\nCOMMAND [OPERAND]... [OPTION]...\n.SH COMMANDS\n";
  for (const Command& command : commands) {
    std::string options;
    for (const Flag& flag : flags) {
      options += takes(&command, flag) && !takes(nullptr, flag)
                     ? " [--" + joined(flag.name, flag.value) + "]"
                     : "";
    }
    page += roff_item(with_options(command, options),
                      std::string(command.summary) + "\n.br\n" + command.text);
  }
  page += ".SH OPTIONS\n";
  for (const Flag& flag : flags) {
    page += roff_item(spelled(flag), flag.text);
  }
  page +=
      std::string(".PP\n") + url_text + "\n.PP\n" + time_text + "\n.SH ENVIRONMENT\n" +
      roff_item("FENCE_URL", "the database to use if --url is not given") +
      roff_item("FENCE_WRITER", "the writer (a UUID) that claim, drain and evict use") +
      roff_item("FENCE_NAMESPACE, FENCE_KEY, FENCE_EPOCH, FENCE_WRITER",
                "set by run in the environment of its command") +
      roff_item("FENCE_RUNS",
                "set by run, so that a run inside it does not wait for the same key") +
      roff_item("PGHOST, PGUSER, ...",
                "defaults for the parts that a postgresql:// URL omits. Without --url or "
                "FENCE_URL, PGHOST, PGHOSTADDR or PGSERVICE can name the server.") +
      roff_item("FENCE_RUN_URL",
                "set by run to the URL of its database, and used if none of the above names one") +
      roff_item("DATABASE_URL", "the PostgreSQL database to use if nothing else names one") +
      roff_item("TMPDIR", "where a listing of more than 1000 rows is kept until it is printed") +
      ".SH EXIT STATUS\n";
  for (size_t status = 0; status < exit_texts.size(); ++status) {
    page += roff_item(std::to_string(status), exit_texts[status]);
  }
  print(page + ".SH EXAMPLES\n" +
        roff_item("fence run cron backup --no-wait -- ./backup.sh",
                  "run a backup on only one host at a time") +
        roff_item("fence run cron report --min-interval 30m --skip-status 0 -- ./report.sh",
                  "run an hourly job once, although it is in the crontab of several hosts") +
        roff_item("fence run cron bill --tick $(date -uI) --skip-status 0 -- ./bill.sh",
                  "run a job once on each date in UTC, however often it is started") +
        roff_item("fence run app sync --max-stall 5m --progress-file sync.log -- ./sync.sh",
                  "give the key up if the command has not written to its log for five minutes") +
        roff_item("fence top --url postgresql://db1/orders", "monitor a PostgreSQL database") +
        roff_item("fence history workers --timeline --since 1h", "draw the last hour of a fleet") +
        roff_item("fence depose cron backup 7", "force a handover if the key is still at epoch 7") +
        roff_item("fence sweep wallets --older-than 1d",
                  "remove keys that were not taken for a day") +
        roff_item("fence tail jobs report --follow --url sqlite:jobs.db",
                  "follow one log in a SQLite file") +
        ".SH SEE ALSO\npsql(1), sqlite3(1)\n");
  return Exit::done;
}

Exit completion(const Arguments& arguments) {
  const std::string& shell = arguments.operands()[0];
  if (shell == "bash") {
    print(for_bash());
  } else if (shell == "zsh") {
    print(
        "(( $+functions[compdef] )) || { autoload -U compinit && compinit; }\n"
        "autoload -U +X bashcompinit && bashcompinit\n" +
        for_bash());
  } else if (shell == "fish") {
    print(for_fish());
  } else {
    throw ProgrammingError("SHELL must be bash, zsh or fish, not \"" + shell + "\"");
  }
  return Exit::done;
}

}  // namespace fence::cli

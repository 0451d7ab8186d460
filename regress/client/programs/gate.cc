// gate URL KEY: opens a log, and runs one effect for each line of its input.
#include <iostream>

#include "fence/client.h"

int main(int /*count*/, char** arguments) {
  try {
    fence::Options options;
    options.backoff.attempts = 2;
    const auto database = fence::Database::open(arguments[1], fence::Fencing::required, options);
    const fence::Log log = fence::Log::open(database, "n", arguments[2], 1);
    std::cout << "open" << std::endl;
    for (std::string line; std::getline(std::cin, line);) {
      log.gate(line, [](const fence::Receipt&) { std::cout << "effect" << std::endl; });
    }
  } catch (const fence::Error& error) {
    std::cout << to_string(error.kind()) << std::endl;
  }
}

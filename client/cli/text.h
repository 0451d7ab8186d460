// Names and durations as a terminal is to show them.
#ifndef FENCE_CLI_TEXT_H
#define FENCE_CLI_TEXT_H

#include <cstdint>
#include <string>
#include <vector>

namespace fence::cli {

// Names and payloads are anybody's: what a terminal would obey, and what is no UTF-8, becomes \xNN.
std::string printable(const std::string& bytes);
// As much of a printable line as fits into so many columns of a terminal.
std::string clipped(std::string line, size_t columns);
std::string hex(const std::string& bytes);
// In JSON, what a terminal would obey becomes \uNNNN.
std::string printable_json(const std::string& json);
// The columns of a terminal that a printable line takes.
size_t width(const std::string& text);
// Changes only ASCII letters.
std::string lowercase(std::string text);
// The names that the word most likely misspells or abbreviates. Empty if none is close.
std::vector<std::string> closest(const std::string& word, const std::vector<std::string>& names);

// Milliseconds since 1970, as in 2026-12-30T12:00:00Z.
std::string iso_time(int64_t ms);
// The same form for a time in ISO 8601 and UTC that has a fraction.
std::string whole_seconds(const std::string& time);

// Such as 5s or 2h00m.
std::string age(int64_t ms);
// Such as 300ms, 2.4s or 2h.
std::string brief_age(int64_t ms);

}  // namespace fence::cli

#endif

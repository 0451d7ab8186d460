#include "client/src/ending.h"

#include <algorithm>
#include <cstring>

namespace fence {
inline namespace client {

namespace {

// Removes the next word from the text, with the comments before it, and returns it in lower case.
// Comments do not nest on SQLite, but it has no AND CHAIN and loses no answer.
std::string take_word(std::string_view* text) {
  std::string word;
  for (int depth = 0; !text->empty();) {
    const std::string_view pair = text->substr(0, 2);
    const auto lower = static_cast<char>(text->front() | 0x20);
    size_t size = 1;
    if (depth == 0 && lower >= 'a' && lower <= 'z') {
      word += lower;
    } else if (!word.empty()) {
      break;
    } else if (pair == "/*" || (depth > 0 && pair == "*/")) {
      depth += pair == "/*" ? 1 : -1;
      size = 2;
    } else if (depth == 0 && pair == "--") {
      size = std::min(text->find_first_of("\r\n"), text->size());
    }
    text->remove_prefix(size);
  }
  return word;
}

}  // namespace

Ending ending_of(std::string_view sql) {
  const std::string verb = take_word(&sql);
  if (verb == "commit" || verb == "end") {
    return Ending::commit;
  }
  if (verb != "rollback" && verb != "abort") {
    return Ending::none;
  }
  const bool to_savepoint = take_word(&sql) == "to" || take_word(&sql) == "to";  // after WORK
  return to_savepoint ? Ending::none : Ending::rollback;
}

bool changes_rows(std::string_view sql) {
  const std::string verb = take_word(&sql);
  return verb == "insert" || verb == "update" || verb == "delete" || verb == "merge";
}

bool may_change_setting(const std::string& sql) {
  return strcasestr(sql.c_str(), "set_config") != nullptr;
}

}  // namespace client
}  // namespace fence

// Prints a user's text so that it cannot forge a line in a log, control a terminal or reorder what
// follows it.
#ifndef FENCE_CORE_ESCAPE_H
#define FENCE_CORE_ESCAPE_H

#include <string_view>

#include "core/base/text_sink.h"

namespace fence {

// Is this one UTF-8 character a control, a line separator or a mark of direction?
// fence_internal.escaped has the same list.
bool is_control(std::string_view character) noexcept;

// Writes those as \u001b, and a byte that is not UTF-8 as "?".
void put_escaped(std::string_view text, TextSink* out) noexcept;

// The same as a JSON string. TextSink::put_json escapes less, and must stay as it is: stored
// checksums cover its output.
void put_quoted(std::string_view text, TextSink* out) noexcept;

}  // namespace fence

#endif

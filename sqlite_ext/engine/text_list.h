// The texts of a JSON array.
#ifndef FENCE_SQLITE_EXT_TEXT_LIST_H
#define FENCE_SQLITE_EXT_TEXT_LIST_H

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

struct TextList {
  const std::string_view* texts = nullptr;
  int64_t count = 0;
  // The first element that is no text, or has a NUL, from 1; 0: it is no JSON array at all.
  Maybe<int64_t> fault;
};

// Reads them into an arena. Where list->fault is known the rest is not read. False: failed.
bool read_texts(Connection* connection, std::string_view json, Arena* arena, TextList* list,
                Failure* failure) noexcept;

}  // namespace fence

#endif

#include "fence/error.h"

namespace fence {
inline namespace client {

const char* to_string(ErrorKind kind) noexcept {
  constexpr const char* names[] = {"refused", "contended",  "busy",        "serialization",
                                   "unknown", "connection", "programming", "database"};
  return names[static_cast<size_t>(kind)];
}

bool Error::transient() const noexcept {
  return kind_ == ErrorKind::busy || kind_ == ErrorKind::serialization ||
         kind_ == ErrorKind::connection;
}

void Error::raise() const {
  switch (kind_) {
    case ErrorKind::refused:
      throw Refused(what(), detail_);
    case ErrorKind::contended:
      throw Contended(what(), detail_);
    case ErrorKind::busy:
      throw Busy(what(), detail_);
    case ErrorKind::serialization:
      throw SerializationFailure(what(), detail_);
    case ErrorKind::unknown:
      throw UnknownOutcome(what(), detail_);
    case ErrorKind::connection:
      throw ConnectionError(what(), detail_);
    case ErrorKind::programming:
      throw ProgrammingError(what(), detail_);
    case ErrorKind::database:
      break;
  }
  throw DatabaseError(what(), detail_);
}

}  // namespace client
}  // namespace fence

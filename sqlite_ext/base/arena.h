// Memory for many small things that are given back together.
#ifndef FENCE_SQLITE_EXT_ARENA_H
#define FENCE_SQLITE_EXT_ARENA_H

#include <cstddef>
#include <cstring>
#include <string_view>

namespace fence {

class Arena {
 public:
  // Of what sqlite3_malloc gives.
  static constexpr size_t alignment = 8;

  Arena() = default;
  ~Arena() { clear(); }
  Arena(const Arena&) = delete;
  Arena& operator=(const Arena&) = delete;

  // Zeros, aligned as SQLite's memory is. nullptr: out of memory; then failed() is true from here
  // on.
  void* allocate(size_t size) noexcept;
  template <typename T>
  T* make(size_t count = 1) noexcept {
    static_assert(alignof(T) <= alignment, "SQLite aligns its memory no further");
    return static_cast<T*>(allocate(count * sizeof(T)));
  }
  // A copy with a NUL behind it; nullptr: out of memory.
  const char* copy(std::string_view text) noexcept;
  // Takes over what sqlite3_mprintf and its kind have made.
  const char* adopt(char* text) noexcept;

  bool failed() const noexcept { return failed_; }
  void clear() noexcept;

 private:
  struct Block;

  Block* blocks_ = nullptr;
  bool failed_ = false;
};

// Bytes from one place to another. (What std::string_view has for that may throw, and so
// needs the C++ run time.)

// The beginning of a text, of at most that size.
inline std::string_view beginning_of(std::string_view text, size_t most) noexcept {
  return {text.data(), text.size() < most ? text.size() : most};
}

// Names in a schema have any length: the beginning of one, no letter cut in two, for a message.
inline std::string_view shortened_name(std::string_view name) noexcept {
  constexpr size_t most = 100;
  size_t size = name.size() < most ? name.size() : most;
  while (size > 0 && size < name.size() && (name[size] & 0xc0) == 0x80) {
    --size;
  }
  return beginning_of(name, size);
}

// Returns the copy; there must be room for it.
inline std::string_view copy_bytes(std::string_view from, char* to) noexcept {
  if (!from.empty()) {
    std::memcpy(to, from.data(), from.size());
  }
  return {to, from.size()};
}

}  // namespace fence

#endif

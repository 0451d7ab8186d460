// Memory for many small things that are given back together.
#ifndef FENCE_SQLITE_EXT_ARENA_H
#define FENCE_SQLITE_EXT_ARENA_H

#include <cstddef>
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

}  // namespace fence

#endif

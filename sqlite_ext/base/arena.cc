#include "sqlite_ext/base/arena.h"

#include <cstring>

#include "sqlite_ext/base/sqlite.h"

namespace fence {

struct alignas(Arena::alignment) Arena::Block {
  Block* next;
};

void* Arena::allocate(size_t size) noexcept {
  auto* block = static_cast<Block*>(sqlite3_malloc64(sizeof(Block) + size));
  if (block == nullptr) {
    failed_ = true;
    return nullptr;
  }
  block->next = blocks_;
  blocks_ = block;
  return std::memset(block + 1, 0, size);
}

const char* Arena::copy(std::string_view text) noexcept {
  auto* made = static_cast<char*>(allocate(text.size() + 1));
  if (made != nullptr) {
    copy_bytes(text, made);
  }
  return made;
}

const char* Arena::adopt(char* text) noexcept {
  if (text == nullptr) {
    failed_ = true;
    return nullptr;
  }
  const char* made = copy(text);
  sqlite3_free(text);
  return made;
}

void Arena::clear() noexcept {
  while (blocks_ != nullptr) {
    Block* block = blocks_;
    blocks_ = block->next;
    sqlite3_free(block);
  }
  failed_ = false;
}

}  // namespace fence

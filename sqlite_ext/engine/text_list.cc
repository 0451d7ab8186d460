#include "sqlite_ext/engine/text_list.h"

#include "sqlite_ext/base/bytes.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/base/stored_row.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

// In which element of the array the first NUL stands: SQLite reads on as if there were none.
int64_t element_with_nul(std::string_view json) noexcept {
  int64_t element = 1;
  bool quoted = false;
  for (size_t i = 0; i < json.size() && json[i] != '\0'; ++i) {
    if (json[i] == '\\') {
      if (has_nul(beginning_of({json.data() + i, json.size() - i}, 6))) {
        break;
      }
      ++i;
    } else if (json[i] == '"') {
      quoted = !quoted;
    } else if (!quoted && json[i] == ',') {
      ++element;
    }
  }
  return element;
}

class Texts {
 public:
  explicit Texts(Arena* arena) noexcept : arena_(arena) {}

  bool add(std::string_view text) noexcept {
    if (count_ == capacity_ && !grow()) {
      return false;
    }
    const char* copy = arena_->copy(text);
    texts_[count_++] = {copy, copy == nullptr ? 0 : text.size()};
    return copy != nullptr;
  }
  const std::string_view* texts() const noexcept { return texts_; }
  int64_t count() const noexcept { return count_; }

 private:
  bool grow() noexcept {
    const int64_t capacity = capacity_ == 0 ? 16 : capacity_ * 2;
    auto* grown = arena_->make<std::string_view>(static_cast<size_t>(capacity));
    for (int64_t i = 0; grown != nullptr && i < count_; ++i) {
      grown[i] = texts_[i];
    }
    texts_ = grown == nullptr ? texts_ : grown;
    capacity_ = grown == nullptr ? capacity_ : capacity;
    return grown != nullptr;
  }

  Arena* arena_;
  std::string_view* texts_ = nullptr;
  int64_t count_ = 0;
  int64_t capacity_ = 0;
};

}  // namespace

bool read_texts(Connection* connection, std::string_view json, Arena* arena, TextList* list,
                Failure* failure) noexcept {
  if (!is_json_array(json)) {
    list->fault = 0;
    return true;
  }
  Texts texts(arena);
  Use use(connection, Sql::texts);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(json));
  }
  while (use.step()) {
    std::string_view text;
    if (sqlite3_column_int(use.get(), 0) == 0 || !read_text(use.get(), 1, &text)) {
      list->fault = texts.count() + 1;
      break;
    }
    if (!texts.add(text)) {
      failure->out_of_memory();
      return false;
    }
  }
  if (use.ready() && (use.rc() & 0xff) == SQLITE_ERROR) {
    list->fault = 0;
  } else if (use.rc() != SQLITE_OK) {
    failure->pass_on(connection->db, use.rc());
    return false;
  } else if (has_nul(json)) {
    const int64_t element = element_with_nul(json);
    if (!list->fault.known || element < list->fault.value) {
      list->fault = element;
    }
  }
  list->texts = texts.texts();
  list->count = texts.count();
  return true;
}

}  // namespace fence

// A set of names in the form in which it is stored: in byte order, each once, each behind its
// length in one byte. To be read without copying.
#ifndef FENCE_CORE_NAME_LIST_H
#define FENCE_CORE_NAME_LIST_H

#include <cstddef>
#include <string_view>

namespace fence {

class NameList {
 public:
  NameList() = default;
  // The bytes must outlive the list; is_sound() says whether they are one.
  explicit NameList(std::string_view packed) noexcept : packed_(packed) {}

  std::string_view packed() const noexcept { return packed_; }
  bool empty() const noexcept { return packed_.empty(); }
  bool is_sound() const noexcept;
  bool contains(std::string_view name) const noexcept;
  int count() const noexcept;

  class Iterator {
   public:
    explicit Iterator(std::string_view rest) noexcept : rest_(rest) {}
    std::string_view operator*() const noexcept {
      return {rest_.data() + 1, static_cast<unsigned char>(rest_[0])};
    }
    Iterator& operator++() noexcept {
      rest_.remove_prefix(size_t{1} + static_cast<unsigned char>(rest_[0]));
      return *this;
    }
    bool operator!=(const Iterator& other) const noexcept {
      return rest_.size() != other.rest_.size();
    }

   private:
    std::string_view rest_;
  };
  Iterator begin() const noexcept { return Iterator(packed_); }
  Iterator end() const noexcept { return Iterator({packed_.data() + packed_.size(), 0}); }

 private:
  std::string_view packed_;
};

// How many bytes count names need at most.
constexpr size_t packed_room(int count) noexcept { return static_cast<size_t>(count) * 256; }

// Packs count names, each of 1 to 255 bytes, into out. Changes their order.
NameList pack_names(std::string_view* names, int count, char* out) noexcept;

// The names that both have. out: as long as the shorter one.
NameList common_names(const NameList& left, const NameList& right, char* out) noexcept;

}  // namespace fence

#endif

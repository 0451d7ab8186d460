// Which texts can name a record: the rule for namespaces, keys and the names of values.
#ifndef FENCE_CORE_NAME_H
#define FENCE_CORE_NAME_H

#include <cstddef>
#include <string_view>

namespace fence {

// The greatest length of a name, in bytes.
inline constexpr size_t longest_name = 255;
// Keys may be longer: applications compose them from several identifiers.
inline constexpr size_t longest_key = 1024;
// Holds the decimal text of an integer key.
using KeyDigits = char[sizeof "-9223372036854775808"];

// Why a text is no name (ZF010), in the order in which faults are looked for.
enum class NameFault { none, empty, too_long, key_too_long, nul, not_utf8 };

// The length of the well-formed character at the beginning of a text that is not empty, or 0.
size_t character_length(std::string_view text) noexcept;

// Is it well-formed UTF-8 (RFC 3629)?
bool is_utf8(std::string_view text) noexcept;

// The first fault of a text that has to be 1..255 bytes of well-formed UTF-8 (RFC 3629: shortest
// form, no surrogates, at most U+10FFFF) without NUL.
NameFault check_name(std::string_view name) noexcept;

// The same for a key, of 1..1024 bytes.
NameFault check_key(std::string_view key) noexcept;

// The same for the beginning of a key, which may be empty.
NameFault check_name_prefix(std::string_view prefix) noexcept;

// The fault as the rest of a sentence that begins with what was named: "is empty". Never null.
const char* describe(NameFault fault) noexcept;

// A set of names in the form in which it is stored: in byte order, each once, each behind its
// length in one byte. To be read without copying.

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

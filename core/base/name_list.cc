#include "core/base/name_list.h"

#include <algorithm>
#include <cstring>

namespace fence {

namespace {

char* put_name(std::string_view name, char* out) noexcept {
  *out++ = static_cast<char>(static_cast<unsigned char>(name.size()));
  std::memcpy(out, name.data(), name.size());
  return out + name.size();
}

}  // namespace

bool NameList::is_sound() const noexcept {
  std::string_view before;
  for (std::string_view rest = packed_; !rest.empty();) {
    const size_t size = static_cast<unsigned char>(rest[0]);
    if (size == 0 || size >= rest.size()) {
      return false;
    }
    const std::string_view name(rest.data() + 1, size);
    if (name <= before) {
      return false;
    }
    before = name;
    rest.remove_prefix(size + 1);
  }
  return true;
}

bool NameList::contains(std::string_view name) const noexcept {
  for (const std::string_view one : *this) {
    if (one == name) {
      return true;
    }
  }
  return false;
}

int NameList::count() const noexcept {
  int count = 0;
  for (Iterator at = begin(); at != end(); ++at) {
    ++count;
  }
  return count;
}

NameList pack_names(std::string_view* names, int count, char* out) noexcept {
  std::sort(names, names + count);
  char* at = out;
  for (int i = 0; i < count; ++i) {
    if (i == 0 || names[i] != names[i - 1]) {
      at = put_name(names[i], at);
    }
  }
  return NameList({out, static_cast<size_t>(at - out)});
}

NameList common_names(const NameList& left, const NameList& right, char* out) noexcept {
  char* at = out;
  for (const std::string_view name : left) {
    if (right.contains(name)) {
      at = put_name(name, at);
    }
  }
  return NameList({out, static_cast<size_t>(at - out)});
}

}  // namespace fence

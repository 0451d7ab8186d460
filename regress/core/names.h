// Packed names that own their bytes.
#ifndef FENCE_REGRESS_UNIT_NAMES_H
#define FENCE_REGRESS_UNIT_NAMES_H

#include <string>
#include <string_view>
#include <vector>

#include "core/base/name.h"

namespace fence::test {

class Names {
 public:
  Names() = default;
  explicit Names(const std::vector<std::string>& names)
      : bytes_(packed_room(static_cast<int>(names.size())), '\0') {
    std::vector<std::string_view> views(names.begin(), names.end());
    bytes_.resize(
        pack_names(views.data(), static_cast<int>(views.size()), bytes_.data()).packed().size());
  }

  NameList list() const { return NameList(bytes_); }

 private:
  std::string bytes_;
};

}  // namespace fence::test

#endif

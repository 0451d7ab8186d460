// What is set for a namespace, as the file holds it.
#ifndef FENCE_SQLITE_EXT_NAMESPACE_STORE_H
#define FENCE_SQLITE_EXT_NAMESPACE_STORE_H

#include "core/base/name.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/sql_call.h"

namespace fence {

// The shard space that a namespace is bound to. By default there is none.
class BoundSpace {
 public:
  bool bound() const { return size_ > 0; }
  // It is empty if there is none.
  std::string_view name() const { return {text_, size_}; }
  // The name has at most longest_name bytes.
  void bind(std::string_view name) {
    size_ = static_cast<unsigned char>(copy_bytes(name, text_).size());
  }

 private:
  unsigned char size_ = 0;
  char text_[longest_name];
};

struct NamespaceState {
  SealKey seal_key;
  int64_t generation = 0;  // It is that of the file.
  bool stored = false;     // Without a row, the rule is the default.
  NamespaceRule rule;
  BoundSpace space;
};

// Sql::read_namespace and Sql::read_record both begin with so many columns of the namespace.
constexpr int namespace_columns = 8;

// Takes those from a row. It fails with ZF012 for a format that is not ours, with ZF019 for
// impossible values, and with ZF020 for a rule whose seal is broken.
NamespaceState take_namespace(Call& call, const Row& row, std::string_view ns);

NamespaceState read_namespace(Call& call, std::string_view ns);

// Stores the rule with its seal, and notes that it is stored.
void store_namespace(Call& call, std::string_view ns, NamespaceState& state);

// Fails with ZF012 unless the namespace's mode takes the call.
void check_mode(Call& call, const OwnerCall& caller, ModeRule rule);

// For calls that are refused in a transaction. ZF010 comes before that refusal, so an invalid
// writer is looked at first, if the mode wants an epoch.
void check_writer(Call& call, const OwnerCall& caller);

}  // namespace fence

#endif

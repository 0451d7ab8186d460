// Everything that fence_verify looks at, one after the other: the schema, the control row,
// settings, namespaces, keys. Memory does not grow with the file.
#ifndef FENCE_SQLITE_EXT_VERIFY_H
#define FENCE_SQLITE_EXT_VERIFY_H

#include "sqlite_ext/diagnose/verify_key.h"
#include "sqlite_ext/diagnose/verify_phases.h"
#include "sqlite_ext/state/protection_store.h"
#include "sqlite_ext/state/schema_check.h"

namespace fence {

class Verifier {
 public:
  Verifier(Connection* connection, const VerifyRange& range) noexcept;

  const VerifyRange& range() const noexcept { return range_; }
  bool start(Failure* failure) noexcept { return schema_.start(connection_, failure); }
  VerifyStep next(Finding* finding, Failure* failure) noexcept;

 private:
  enum class Phase : unsigned char {
    schema,
    control,
    settings,
    namespaces,
    protections,
    shards,
    locks,
    leases,
    keys,
    done
  };

  VerifyStep next_schema(Finding* finding, Failure* failure) noexcept;
  // Each fills report_ with what comes next; done: the phase is over.
  VerifyStep run_phase(Failure* failure) noexcept;
  VerifyStep check_control(Failure* failure) noexcept;
  VerifyStep check_settings(Failure* failure) noexcept;
  VerifyStep check_namespace(Failure* failure) noexcept;
  bool start_protections(Failure* failure) noexcept;
  VerifyStep check_protection() noexcept;
  void judge_rule(sqlite3_stmt* row, std::string_view ns) noexcept;
  bool looks_at_all() const noexcept { return range_.ns.empty() && range_.key.empty(); }
  bool start_phase(Phase phase, Failure* failure) noexcept;

  Connection* connection_;
  char names_[longest_name + longest_key];
  VerifyRange range_;
  Phase phase_ = Phase::schema;
  SchemaCheck schema_;
  char object_[256] = {0};
  VerifyReport report_;
  VerifyContext context_;
  Arena arena_;
  const ProtectionRow* protection_ = nullptr;  // the next to look at
  bool protections_readable_ = true;
  Walk walk_;  // of the control row, settings, namespaces
  ShardWalk shards_{&context_};
  LockWalk locks_{&context_};
  LeaseWalk leases_{&context_};
  KeyWalk keys_{&context_};
};

}  // namespace fence

#endif

// What fence_doctor finds of namespaces: is what is set for them Fence's own, and does it let
// writes without an epoch pass?
#include "core/state/mode.h"
#include "sqlite_ext/base/stored_row.h"
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/diagnose/verify_walk.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/state/namespace_store.h"

namespace fence {

namespace {

// act(name, state, sound) for each, in the order of their names; a name that cannot be is empty.
template <typename Act>
bool for_each_namespace(Connection* connection, Act act, Failure* failure) noexcept {
  Control control;
  bool sound = false;
  if (!read_sound_control(connection, &control, &sound, failure)) {
    return false;
  }
  Walk walk;
  if (!sound) {
    return true;
  }
  if (!walk.start(connection, "SELECT namespace FROM main.fence_namespace_v1 ORDER BY namespace",
                  {}, failure)) {
    return false;
  }
  while (walk.at_row()) {
    std::string_view ns;
    NamespaceState state;
    sound = read_text(walk.row(), 0, &ns) && check_name(ns) == NameFault::none;
    if (!sound) {
      ns = {};
    } else if (!read_sound_namespace(connection, ns, &state, &sound, failure)) {
      return false;
    }
    act(ns, state, sound);
    if (!walk.advance(failure)) {
      return false;
    }
  }
  return true;
}

}  // namespace

// To set it anew would keep a floor that somebody has lowered, and seal it.
bool find_changed_namespaces(Connection* connection, Diagnosis* diagnosis,
                             Failure* failure) noexcept {
  const auto look_at = [&](std::string_view ns, const NamespaceState&, bool sound) {
    if (!sound) {
      diagnosis->add(Weakness::namespace_changed);
      diagnosis->object(ns.empty() ? "namespace" : "namespace %.*s", size_of(ns), ns.data());
      diagnosis->repair("%s", restore);
    }
  };
  return for_each_namespace(connection, look_at, failure);
}

bool find_open_namespaces(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  const auto look_at = [&](std::string_view ns, const NamespaceState& state, bool sound) {
    const NamespaceRule& rule = state.rule;
    if (!sound || rule.mode == Mode::required) {
      return;
    }
    diagnosis->add(rule.mode == Mode::optional ? Weakness::mode_optional : Weakness::mode_unfenced);
    diagnosis->object("namespace %.*s", size_of(ns), ns.data());
    const int repeat = rule.identical_repeat ? 1 : 0;
    const std::string_view space = state.space.name();
    if (state.space.bound()) {
      diagnosis->repair("SELECT fence_namespace_set(%.*Q, 'required', %d, %.*Q)", size_of(ns),
                        ns.data(), repeat, size_of(space), space.data());
    } else {
      diagnosis->repair("SELECT fence_namespace_set(%.*Q, 'required', %d)", size_of(ns), ns.data(),
                        repeat);
    }
  };
  return for_each_namespace(connection, look_at, failure);
}

}  // namespace fence

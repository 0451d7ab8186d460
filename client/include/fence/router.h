// Finds the executor that owns a key, for who sends it requests.
#ifndef FENCE_ROUTER_H
#define FENCE_ROUTER_H

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "fence/executor.h"

namespace fence {
inline namespace client {

struct Route {
  Shard shard;
  std::string address;  // as its owner has registered it
};

// Keeps a copy of shard_assignments, which its own copies share. A route that is out of date costs
// an attempt and no data: the executor at its end is refused.
class Router {
 public:
  // Reads the assignments. ProgrammingError: no such space.
  Router(const Database& database, const std::string& space, const Backoff& backoff = {});

  // By the copy; sends nothing. None: the shard had no live owner.
  std::optional<Route> route(const std::string& key) const;

  // Reads the assignments again.
  void refresh() const;

  // Calls deliver with the key's route: the transport is yours. Where it throws Refused or a
  // transient Error, or the shard has no owner (Busy), pauses, refreshes and tries again as the
  // backoff says; then throws the last error. Not after a refusal that is in_doubt. A request of
  // several entries may have left its first ones with the owner before.
  void send(const std::string& key, const std::function<void(const Route&)>& deliver) const;

 private:
  struct State;
  std::shared_ptr<State> state_;
};

}  // namespace client
}  // namespace fence

#endif

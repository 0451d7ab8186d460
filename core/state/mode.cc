#include "core/state/mode.h"

#include "core/base/argument.h"
#include "core/base/layer.h"

namespace fence {

namespace reasons {
const Reason epoch_missing = {Code::configuration, "epoch is NULL, but %N is in mode required",
                              "pass the epoch of your claim, or set the namespace to mode unfenced "
                              "or optional to write without one"};
const Reason epoch_unwanted = {
    Code::configuration, "epoch is not NULL, but %N is in mode unfenced",
    "pass NULL as epoch, or set the mode to optional or required with fence_namespace_set"};
const Reason owner_epoch_missing = {
    Code::configuration, "epoch is NULL, but this function requires one in every namespace mode",
    "pass the epoch of your claim"};
const Reason no_owners = {Code::configuration,
                          "%N is in mode unfenced, so its keys cannot be owned",
                          "set the mode to required or optional with fence_namespace_set first"};
const Reason mode_changed = {
    Code::configuration, "mode of %N changed during this transaction",
    "retry the transaction, with an epoch in mode required or without one in mode unfenced"};
const Reason no_shard_space = {
    Code::configuration, "shard space does not exist",
    "create it with shard_space_create, or check the name, which is compared byte by byte"};
const Reason unfenced_in_space = {Code::configuration,
                                  "cannot bind %N to a shard space in mode unfenced",
                                  "use mode required or optional, or pass NULL as shard_space"};
const Reason space_in_use = {
    Code::configuration,
    "cannot change the shard space of %N while one of its tables is protected by 'shard' or 'any'",
    "call fence_unprotect for those tables first (fence_protected lists them), or keep the shard "
    "space"};
}  // namespace reasons

namespace {

constexpr const char* names[] = {"required", "unfenced", "optional"};

}  // namespace

bool parse_mode(std::string_view name, Mode* mode) noexcept {
  for (const Mode one : {Mode::required, Mode::unfenced, Mode::optional}) {
    if (name == mode_name(one)) {
      *mode = one;
      return true;
    }
  }
  return false;
}

const char* mode_name(Mode mode) noexcept { return names[static_cast<size_t>(mode)]; }

const Reason* judge_mode(Mode mode, bool epoch_given) noexcept {
  if (mode == Mode::required && !epoch_given) {
    return &reasons::epoch_missing;
  }
  return mode == Mode::unfenced && epoch_given ? &reasons::epoch_unwanted : nullptr;
}

const Reason* judge_owner_mode(Mode mode, bool epoch_given) noexcept {
  if (!epoch_given) {
    return &reasons::owner_epoch_missing;
  }
  return mode == Mode::unfenced ? &reasons::no_owners : nullptr;
}

const Reason* judge_call_mode(ModeRule rule, Mode mode, bool epoch_given,
                              bool writer_sound) noexcept {
  if (rule == nullptr || !layer(Layer::mode_check)) {
    return nullptr;
  }
  const Reason* reason = rule(mode, epoch_given);
  if (reason == nullptr || writer_sound) {
    return reason;
  }
  // A call about ownership cannot do without them in any mode.
  return rule == judge_owner_mode ? &reasons::bad_writer : &reasons::no_claimant;
}

}  // namespace fence

// A borrowed lambda, for a parameter. It stands in for std::function_ref, which GCC 12 lacks.
#ifndef FENCE_SQLITE_EXT_FUNCTION_REF_H
#define FENCE_SQLITE_EXT_FUNCTION_REF_H

#include <concepts>
#include <type_traits>

namespace fence {

template <typename Signature>
class FunctionRef;

template <typename Result, typename... Parameters>
class FunctionRef<Result(Parameters...)> {
 public:
  // If the lambda returns nothing, the result is Result().
  template <std::invocable<Parameters...> Lambda>
  FunctionRef(const Lambda& lambda) : lambda_(&lambda), invoke_(invoke<Lambda>) {}

  Result operator()(Parameters... parameters) const { return invoke_(lambda_, parameters...); }

 private:
  template <typename Lambda>
  static Result invoke(const void* address, Parameters... parameters) {
    const Lambda& lambda = *static_cast<const Lambda*>(address);
    if constexpr (std::is_void_v<std::invoke_result_t<Lambda, Parameters...>>) {
      lambda(parameters...);
      return Result();
    } else {
      return lambda(parameters...);
    }
  }

  const void* lambda_;
  Result (*invoke_)(const void*, Parameters...);
};

}  // namespace fence

#endif

#include "pg_ext/engine/text_order.h"

extern "C" {
#include "access/nbtree.h"
}

namespace fence {

namespace {

// Answers as bttextcmp does. That unpacks both texts and looks up what its collation means for
// each of the thirty comparisons of an insert: a fifth of what an entry of a batch costs.
Datum compare_texts(FunctionCallInfo call) {
  const char* left = DatumGetPointer(call->args[0].value);
  const char* right = DatumGetPointer(call->args[1].value);
  const auto is_short = [](const char* one) {
    return VARATT_IS_SHORT(one) && !VARATT_IS_EXTERNAL(one);
  };
  if (call->fncollation != C_COLLATION_OID || !is_short(left) || !is_short(right)) {
    return bttextcmp(call);
  }
  const int left_size = static_cast<int>(VARSIZE_SHORT(left) - VARHDRSZ_SHORT);
  const int right_size = static_cast<int>(VARSIZE_SHORT(right) - VARHDRSZ_SHORT);
  const int order =
      std::memcmp(left + VARHDRSZ_SHORT, right + VARHDRSZ_SHORT, Min(left_size, right_size));
  return Int32GetDatum(order != 0 ? order : left_size - right_size);
}

}  // namespace

void compare_quickly(Relation btree) {
  for (AttrNumber column = 1; column <= IndexRelationGetNumberOfKeyAttributes(btree); ++column) {
    FmgrInfo* order = index_getprocinfo(btree, column, BTORDER_PROC);
    if (order->fn_oid == F_BTTEXTCMP) {
      order->fn_addr = compare_texts;
    }
  }
}

}  // namespace fence

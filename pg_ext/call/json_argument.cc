#include "pg_ext/call/json_argument.h"

#include "core/base/limit.h"

extern "C" {
#include "utils/fmgrprotos.h"
#include "utils/numeric.h"
}

namespace fence {

namespace {

using JsonKind = JsonValue::Kind;

bool is_too_deep(Jsonb* json) {
  // Each level takes a header and an entry, of four bytes each.
  if (VARSIZE(json) < 8 * deepest_json) {
    return false;
  }
  JsonbIterator* all = JsonbIteratorInit(&json->root);
  JsonbValue unused;
  int depth = 0;
  do {
    CHECK_FOR_INTERRUPTS();
    const JsonbIteratorToken token = JsonbIteratorNext(&all, &unused, false);
    depth += token == WJB_BEGIN_ARRAY || token == WJB_BEGIN_OBJECT ? 1 : 0;
    depth -= token == WJB_END_ARRAY || token == WJB_END_OBJECT ? 1 : 0;
  } while (depth > 0 && depth <= deepest_json);
  return depth > 0;
}

}  // namespace

JsonList::JsonList(const Arguments& arguments, int argument, const ListRule& rule)
    : arguments_(arguments),
      rule_(rule),
      least_integer_(NumericGetDatum(int64_to_numeric(INT64_MIN))),
      greatest_integer_(NumericGetDatum(int64_to_numeric(INT64_MAX))) {
  Jsonb* json = arguments.is_null(argument) ? nullptr : DatumGetJsonbP(arguments.datum(argument));
  if (json == nullptr || !JsonContainerIsArray(&json->root) || JsonContainerIsScalar(&json->root)) {
    refuse(fault_.no_array(rule));
  }
  if (is_too_deep(json)) {
    refuse(fault_.too_deep(rule));
  }
  count_ = static_cast<int>(JsonContainerSize(&json->root));
  if (count_ > rule.most) {
    refuse(fault_.too_many(rule, count_));
  }
  elements_ = JsonbIteratorInit(&json->root);
  JsonbValue opening;
  JsonbIteratorNext(&elements_, &opening, true);
}

// A number is never printed: 1e131071 takes eight bytes as JSON and 131,072 as text.
JsonValue JsonList::value_of(const JsonbValue& given) const {
  JsonValue value;
  if (given.type == jbvString) {
    value.kind = JsonKind::text;
    value.text = {given.val.string.val, static_cast<size_t>(given.val.string.len)};
  } else if (given.type == jbvNumeric) {
    const Datum number = NumericGetDatum(given.val.numeric);
    const bool whole = DatumGetInt32(DirectFunctionCall1(numeric_min_scale, number)) == 0;
    value.kind = whole ? JsonKind::whole : JsonKind::fraction;
    if (whole && DatumGetBool(DirectFunctionCall2(numeric_ge, number, least_integer_)) &&
        DatumGetBool(DirectFunctionCall2(numeric_le, number, greatest_integer_))) {
      value.integer = DatumGetInt64(DirectFunctionCall1(numeric_int8, number));
    }
  } else if (given.type == jbvBool) {
    value.kind = given.val.boolean ? JsonKind::yes : JsonKind::no;
  } else if (given.type == jbvBinary) {
    value.kind = JsonContainerIsObject(given.val.binary.data) ? JsonKind::object : JsonKind::array;
  } else {
    value.kind = JsonKind::null;
  }
  return value;
}

JsonElement JsonList::next() {
  CHECK_FOR_INTERRUPTS();
  JsonbValue given;
  JsonbIteratorNext(&elements_, &given, true);
  JsonElement element;
  element.value = value_of(given);
  for (int i = 0; element.value.kind == JsonKind::object && i < most_list_members; ++i) {
    const char* name = rule_.members[i];
    JsonbValue member;
    if (name != nullptr &&
        getKeyJsonValueFromContainer(given.val.binary.data, name, static_cast<int>(strlen(name)),
                                     &member) != nullptr) {
      element.members[i] = value_of(member);
    }
  }
  return element;
}

void JsonList::refuse(Refusal refusal) const {
  refusal.ns = arguments_.name_so_far().ns;
  raise_error(refusal);
}

}  // namespace fence

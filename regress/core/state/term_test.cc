// marks: quick
#include "core/state/term.h"

#include <gtest/gtest.h>

namespace fence {
namespace {

constexpr Term stored = {{1, 3, 77}, 1, 5000, Term::Cause::copy, 1};

TEST(Term, GoesOnWhereTheServerIsTheSameOrUnknown) {
  Term of_unknown = stored;
  of_unknown.site.server = unknown_server;
  for (const Term& term : {term_at(stored, {1, 3, 77}, 9000), term_at(of_unknown, {1, 3, 77}, 9000),
                           term_at(stored, {1, 3, unknown_server}, 9000)}) {
    EXPECT_EQ(term_number(term), term_number(stored));
    EXPECT_EQ(term.began_us, 5000);
    EXPECT_EQ(term.site.server, 77);
  }
}

TEST(Term, BeginsLaterThanTheLastOneWhateverTheClockSays) {
  EXPECT_EQ(term_at(stored, {1, 4, 78}, 9000).began_us, 9000);
  EXPECT_GT(term_at(stored, {1, 4, 78}, 10).began_us, 5000 + 1'000'000);
}

}  // namespace
}  // namespace fence

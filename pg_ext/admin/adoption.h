// What fence_test_reset needs of an adoption.
#ifndef FENCE_PG_EXT_ADOPTION_H
#define FENCE_PG_EXT_ADOPTION_H

namespace fence {

// Makes this database the original, without a history of copies and failovers. Only for one that
// has no keys, since epochs start at 1 again. Unlike an adoption, a rollback undoes all of it.
// ZF007 on a subscriber.
void restart_lineage();

}  // namespace fence

#endif

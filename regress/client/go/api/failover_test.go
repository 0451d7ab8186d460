package api

import (
	"context"
	"flag"
	"testing"

	"fencedb"
)

// A failed transaction stands for one whose release gets no answer.
func TestNoClaimAfterAReleaseInTheApplicationsTransaction(t *testing.T) {
	if flag.Lookup("test.run").Value.String() == "" {
		t.Skip("a restore would end the keys of the other tests")
	}
	s := open(t)
	for key, claims := range map[string]int64{"apart": 1, "inside": 0} {
		var epoch int64
		term, end := context.WithCancel(ctx)
		s.is(s.Lead(term, "scene", key, func(_ context.Context, owner *fencedb.Owner) error {
			defer end()
			epoch = owner.Epoch()
			tx := s.begin()
			defer tx.Rollback()
			if key == "inside" {
				s.is(owner.Assert(ctx, tx), nil)
				_, err := tx.Exec("SELECT 1/0")
				s.says(err, "division by zero")
			}
			_, err := s.db.Exec("SELECT fence.fence_declare_restore()")
			s.is(err, nil)
			return owner.Release()
		}), nil)

		var found int64
		row := s.db.QueryRow("SELECT epoch FROM fence.oplog_status WHERE key = $1", key)
		s.is(row.Scan(&found), nil)
		s.equal(found, epoch+claims)
		// Or the next key would wait for failover_wait.
		_, err := s.db.Exec("SELECT fence.fence_lineage_accept()")
		s.is(err, nil)
	}
}

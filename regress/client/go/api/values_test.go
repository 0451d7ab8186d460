package api

import "testing"

func TestValuesInTheApplicationsTransaction(t *testing.T) {
	s := open(t)
	owner := s.acquire()
	_, err := owner.Append(ctx, nil)
	s.is(err, nil)
	for _, commits := range []bool{false, true} {
		tx := s.begin()
		s.is(owner.Assert(ctx, tx), nil)
		s.says(owner.PutTx(ctx, tx, "", nil), "name must")
		_, _, err = owner.GetTx(ctx, tx, "\xff")
		s.says(err, "name must")
		s.is(owner.PutTx(ctx, tx, "empty", nil), nil)
		s.is(owner.PutTx(ctx, tx, "'$1", []byte{0, '\\', 255}), nil)
		removed, err := owner.TrimTx(ctx, tx, 1)
		s.equal([]any{removed, err}, []any{1, nil})
		if commits {
			s.is(tx.Commit(), nil)
		} else {
			s.is(tx.Rollback(), nil)
		}
		value, found, err := owner.Get(ctx, "empty")
		s.equal([]any{len(value), found, err}, []any{0, commits, nil})
	}
	value, _, err := owner.Get(ctx, "'$1")
	s.equal([]any{value, err}, []any{[]byte{0, '\\', 255}, nil})
	s.says(owner.PutTx(ctx, nil, "v", nil), "tx must not be nil")
}

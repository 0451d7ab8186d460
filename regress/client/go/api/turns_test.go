package api

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"fencedb"
)

// occupy has a call take the session's only turn, and keep it until the result is called.
func (s scene) occupy() (free func()) {
	needsPostgreSQL(s.T)
	holder, err := s.Acquire(ctx, "scene", s.key+"-holder")
	s.is(err, nil)
	s.is(holder.Put(ctx, "name", nil), nil)
	tx, done := s.begin(), make(chan error, 1)
	s.Cleanup(func() { tx.Rollback() })
	s.is(holder.Assert(ctx, tx), nil)
	s.is(holder.PutTx(ctx, tx, "name", []byte("first")), nil)
	var pid int
	s.is(tx.QueryRow("SELECT pg_backend_pid()").Scan(&pid), nil)
	go func() { done <- holder.Put(ctx, "name", []byte("second")) }()
	s.until(func() (blocks bool) {
		s.is(s.db.QueryRow("SELECT count(*) > 0 FROM pg_locks"+
			" WHERE NOT granted AND $1 = ANY(pg_blocking_pids(pid))", pid).Scan(&blocks), nil)
		return blocks
	})
	return func() { s.equal([]error{tx.Commit(), <-done}, []error{nil, nil}) }
}

func TestAWaitForATurnEndsWithItsContextItsLimitOrItsKey(t *testing.T) {
	t.Parallel()
	log := &events{}
	s := open(t, fencedb.WithEventLogger(log))
	owner := s.acquire()
	free := s.occupy()
	appended := make(chan error, 1)
	go func() { _, err := owner.Append(ctx, nil); appended <- err }()

	brief, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
	defer cancel()
	_, err := s.Acquire(brief, "scene", s.key+"-free")
	s.is(err, context.DeadlineExceeded)
	_, _, err = owner.Get(brief, "name")
	s.is(err, context.DeadlineExceeded)

	_, err = s.Acquire(ctx, "scene", s.key+"-free", fencedb.WithWait(time.Millisecond))
	s.is(err, fencedb.ErrConnectionLost)
	s.says(err, "WithMaxConnections")

	s.supersede(owner)
	s.is(owner.Transact(ctx, s.insert), fencedb.ErrRefused)
	s.is(<-appended, fencedb.ErrRefused)

	free()
	next, err := s.Acquire(ctx, "scene", s.key+"-free", fencedb.WithWait(0))
	s.is(err, nil)
	s.equal([]any{next.Epoch(), log.count("event calls-queued"), log.count("event outage")},
		[]any{1, 1, 0})
}

func TestATransactionNeedsNoTurnAndACallInsideItGetsOne(t *testing.T) {
	t.Parallel()
	s := open(t)
	owner := s.acquire()
	free := s.occupy()
	s.is(owner.Transact(ctx, func(tx *sql.Tx) error {
		s.is(owner.PutTx(ctx, tx, "name", nil), nil)
		free()
		_, _, err := owner.Get(ctx, "name")
		return err
	}), nil)
}

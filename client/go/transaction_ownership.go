package fencedb // An owner's single reads and writes, in a transaction or on the pool.

import (
	"context"
	"database/sql"
	"sync/atomic"
)

var errNoTx = failure(nil, "tx must not be nil")

// callAsOwner runs statements in tx. If that is nil, they run on the pool and may be repeated.
func callAsOwner[T any](ctx context.Context, o *Owner, tx *sql.Tx,
	statements func(context.Context, querier) (T, error)) (result T, err error) {
	ctx, cancel := o.pastStop(ctx)
	defer cancel()
	s, lost := o.name.session, o.calls.Done()
	if err = o.Err(); err != nil {
		return result, err
	} else if tx != nil {
		result, err = bounded(ctx, s, s.deadline, nil, func(ctx context.Context) (T, error) {
			return statements(ctx, tx)
		})
		return result, o.explained(ctx, err)
	}
	result, err = queued(ctx, s, s.deadline, lost, func(ctx context.Context) (T, error) {
		return statements(ctx, s.db)
	})
	if o.noted(err) != nil && o.Err() != nil {
		err = o.Err()
	}
	return result, err
}

// change runs a statement in tx, or else in a transaction of its own. In autocommit, a call that is
// stuck in the network could undo a later one. A stuck COMMIT cannot, because the later change
// waits for its transaction.
func (o *Owner) change(ctx context.Context, tx *sql.Tx,
	statement func(context.Context, querier) error) error {
	if tx == nil {
		var done context.CancelFunc
		ctx, done = o.inTurn(ctx)
		defer done()
	}
	s := o.name.session
	var unanswered atomic.Int32 // commits
	_, err := callAsOwner(ctx, o, tx, func(ctx context.Context, on querier) (any, error) {
		if tx != nil {
			return nil, statement(ctx, on)
		} else if s.letRenewalFirst(); s.sqlite {
			return nil, statement(ctx, on)
		}
		own, err := s.begin(ctx, s.db, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
		if err != nil {
			return nil, err
		}
		defer own.Rollback()
		if err = statement(ctx, own); err != nil {
			return nil, err
		}
		unanswered.Add(1)
		if err = own.Commit(); stateIn(err) != "" && !isBroken(err) {
			unanswered.Add(-1)
		}
		return nil, err
	})
	if err != nil && unanswered.Load() > 0 {
		return failure(ErrUnknownOutcome,
			"the commit was not confirmed, so it may or may not have happened: %v", err)
	}
	return err
}

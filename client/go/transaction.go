package fencedb

import (
	"context"
	"database/sql"
	"errors"
)

const (
	assert = "SELECT fence.fence_assert($1, $2, $3, $4)"
	check  = "SELECT fence.fence_check($1, $2, $3, $4)"
)

// runIn runs a statement in the application's transaction.
func (o *Owner) runIn(ctx context.Context, tx *sql.Tx, query string, values ...any) error {
	s := o.name.session
	_, err := bounded(ctx, s, s.timeout(), nil, func(ctx context.Context) (any, error) {
		return value[any](ctx, s, tx, query, values...)
	})
	return o.noted(err)
}

func (o *Owner) assert(ctx context.Context, tx *sql.Tx) (err error) {
	if o.job != nil {
		err = o.job.step(ctx, o, tx)
	} else {
		_, err = value[any](ctx, o.name.session, tx, assert, o.with()...)
	}
	if err == nil {
		o.Progress()
	}
	return err
}

// Assert lets tx write the key's protected rows, and makes its Commit fail if the key has been
// taken over by then. The error is ErrRefused if the key is lost already.
func (o *Owner) Assert(ctx context.Context, tx *sql.Tx) error {
	ctx, cancel := o.pastStop(ctx)
	defer cancel()
	return o.job.attempt(tx, func() error {
		s := o.name.session
		if loss := o.Err(); loss != nil {
			return loss
		}
		o.releaseIn(tx)
		o.watch(tx)
		_, err := bounded(ctx, s, s.timeout(), nil, func(ctx context.Context) (any, error) {
			return nil, o.assert(ctx, tx)
		})
		return o.explained(ctx, err)
	})
}

// Assertion returns the SQL and the parameters that assert the key, for a transaction that is not a
// *sql.Tx, such as one of a pgxpool. The values hold the writer, so do not log them. The error is
// that of Owner.Err.
//
// Commit before the key is released. A job of Once that uses Assertion must also call FinishWith or
// Finish.
func (o *Owner) Assertion() (query string, values []any, err error) {
	if o.job != nil {
		o.job.requireFinish()
	}
	if loss := o.Err(); loss != nil {
		return "", nil, loss
	}
	o.watch(nil)
	o.Progress()
	return o.name.session.dialect(assert), o.with(), nil
}

// Transact calls work in a transaction that has asserted the key. It commits if work returns nil,
// and returns nil only if the commit succeeded. Otherwise the error is that of work or of ctx,
// ErrRefused, ErrConnectionLost or ErrUnknownOutcome. work must not commit or roll back.
//
// The loss of the key rolls the transaction back, but only after the running statement has ended.
// So give each statement a context that ends with the key: the one that Work gets, or
// Owner.Context.
func (o *Owner) Transact(ctx context.Context, work func(*sql.Tx) error) error {
	return o.transact(ctx, func(life context.Context, tx *sql.Tx) error {
		err := work(tx)
		if o.shard != nil && isCancelled(err) && ctx.Err() != nil && life.Err() == nil &&
			o.shard.stopping.Err() != nil {
			return join(errStopped, err, o.writer())
		}
		return err
	})
}

// transact also gives work the context with which the transaction ends.
func (o *Owner) transact(ctx context.Context, work func(context.Context, *sql.Tx) error) error {
	ctx, done := o.inTurn(ctx)
	defer done()
	s, lost := o.name.session, o.calls.Done()
	life, rollBack := until(ctx, lost) // database/sql rolls back when this ends
	defer rollBack()
	var tx *sql.Tx
	if err := o.job.attempt(nil, func() (err error) {
		if err = o.Err(); err == nil {
			tx, err = o.beginAsserted(life)
		}
		return err
	}); err != nil {
		return o.explained(ctx, err)
	}
	defer o.watch(tx)()
	if o.job != nil {
		defer o.job.own.Delete(tx)
	}
	end := func(how func() error) error {
		_, err := bounded(detached{ctx}, s, s.timeout(), lost, func(context.Context) (any, error) {
			return nil, how()
		})
		return err
	}

	err := work(life, tx)
	if err == nil && !s.sqlite {
		// This fails after an ignored error, an eviction or a ROLLBACK statement, so that no
		// driver can take the COMMIT that follows for a success.
		err = end(func() error {
			_, err := tx.ExecContext(life, "SAVEPOINT fence_is_open")
			return err
		})
	}
	if err != nil {
		_ = end(tx.Rollback)
		return o.explained(ctx, err)
	}
	if err = end(tx.Commit); err == nil {
		o.Progress()
	} else if !s.sqlite && is(err, ErrConnectionLost, context.Canceled, context.DeadlineExceeded) {
		return failure(ErrUnknownOutcome,
			"the commit was not confirmed, so it may or may not have happened")
	}
	return o.explained(ctx, err)
}

// beginAsserted returns a transaction that is rolled back when life ends.
func (o *Owner) beginAsserted(life context.Context) (*sql.Tx, error) {
	s := o.name.session
	return repeated(life, s, o.calls.Done(), func(ctx context.Context) (*sql.Tx, error) {
		s.letKeeperFirst()
		tx, err := begin(life, s.db, nil)
		if err != nil {
			return nil, err
		}
		if o.job != nil {
			o.job.own.Store(tx, true)
		}
		if err = o.assert(ctx, tx); err == nil {
			err = ctx.Err() // the caller has stopped waiting for this attempt
		}
		if err != nil {
			_ = tx.Rollback()
		}
		return tx, err
	})
}

// explained returns what to report for an error that ended a transaction before its commit.
func (o *Owner) explained(ctx context.Context, err error) error {
	if err = o.noted(FromDriver(err)); err == nil {
		return nil
	}
	interrupted := isBroken(err) || errors.Is(err, sql.ErrTxDone) || stateIn(err) == "57014"
	if interrupted && ctx.Err() != nil && o.Err() == nil {
		return ctx.Err() // database/sql has rolled back, and may have closed the connection
	}
	if loss := o.Err(); loss != nil && stateIn(err) == "57014" {
		return loss // lib/pq's error for the statement that the loss has cancelled
	}
	if isBroken(err) && !errors.Is(err, ErrConnectionLost) {
		err = failure(ErrConnectionLost, "no connection to the database: %v", err)
	}
	if is(err, ErrConnectionLost, context.Canceled, sql.ErrTxDone) {
		return o.Explain(ctx, err) // the usual cause is eviction by a successor
	}
	return err
}

// Explain converts an error of your own transaction or its Commit as FromDriver does, and also asks
// the database whether the key is lost. If it is, the result is ErrRefused, even if err only says
// that a successor has ended the connection, or a library has hidden the refusal. A Commit whose
// connection broke may still have been stored before the loss. Lead and Once call Explain on the
// error of their work.
func (o *Owner) Explain(ctx context.Context, err error) error {
	if err = o.noted(FromDriver(err)); err == nil {
		return nil
	}
	ctx, cancel := o.pastStop(ctx)
	defer cancel()
	if s := o.name.session; o.Err() == nil && ctx.Err() == nil {
		s.suspect(err)
		_, refusal := ask[any](ctx, s, o.ctx.Done(), check, o.with()...)
		_ = o.noted(refusal)
	}
	var own *Error
	switch loss := o.Err(); {
	case loss != nil && is(err, ErrConnectionLost, context.Canceled, sql.ErrTxDone):
		return loss
	case loss != nil && loss != errReleased && !errors.As(err, &own):
		return join(loss, err, o.writer())
	}
	return err
}

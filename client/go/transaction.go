package fencedb

import (
	"context"
	"database/sql"
	"errors"
)

const assert = "SELECT fence.fence_assert($1, $2, $3, $4)"

// runIn makes a call as this owner in a transaction.
func (o *Owner) runIn(ctx context.Context, tx *sql.Tx, query string, more ...any) error {
	s := o.name.session
	_, err := bounded(ctx, s, s.timeout(), nil, func(ctx context.Context) (any, error) {
		return value[any](ctx, s, tx, query, o.with(more...)...)
	})
	return o.noted(err)
}

// Assert lets tx write the key's protected rows, and makes its Commit fail if the key has been
// taken over by then. The error is ErrRefused if the key is lost already.
func (o *Owner) Assert(ctx context.Context, tx *sql.Tx) error {
	if loss := o.Err(); loss != nil {
		return loss
	}
	o.mu.Lock()
	o.asserted, o.trace, o.failed = tx, "", false
	o.mu.Unlock()
	if err := o.runIn(ctx, tx, assert); err != nil || o.tick == nil {
		return err
	}
	return o.follow(ctx, tx)
}

// Transact calls work in a transaction that has asserted the key. It commits if work returns nil,
// and returns nil only if that succeeded. Otherwise the error is that of work or of ctx, ErrRefused,
// ErrConnectionLost or ErrUnknownOutcome. work must not commit or roll back.
func (o *Owner) Transact(ctx context.Context, work func(*sql.Tx) error) error {
	err := o.transact(ctx, work)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failed = err != nil
	return err
}

func (o *Owner) transact(ctx context.Context, work func(*sql.Tx) error) error {
	s, lost := o.name.session, o.ctx.Done()
	if loss := o.Err(); loss != nil {
		return loss
	}
	life, rollBack := until(ctx, lost) // database/sql rolls back when this ends
	defer rollBack()
	tx, err := repeated(life, s, lost, func(ctx context.Context) (*sql.Tx, error) {
		s.letKeeperFirst()
		tx, err := s.db.BeginTx(life, nil)
		if err != nil {
			return nil, err
		}
		if _, err = value[any](ctx, s, tx, assert, o.with()...); err == nil {
			err = ctx.Err() // the caller has stopped waiting for this attempt
		}
		if err != nil {
			_ = tx.Rollback()
		}
		return tx, err
	})
	if err != nil {
		return o.explained(ctx, err)
	}
	end := func(how func() error) error {
		_, err := bounded(detached{ctx}, s, s.timeout(), lost, func(context.Context) (any, error) { return nil, how() })
		return err
	}

	if err = work(tx); err == nil && !s.sqlite {
		// This fails after an ignored error, an eviction or a ROLLBACK statement, so that no
		// driver can take the COMMIT that follows for a success.
		err = end(func() error { _, err := tx.ExecContext(life, "SAVEPOINT fence_is_open"); return err })
	}
	if err != nil {
		_ = end(tx.Rollback)
		return o.explained(ctx, err)
	}
	if err = end(tx.Commit); errors.Is(err, ErrConnectionLost) || !s.sqlite && is(err, context.Canceled, context.DeadlineExceeded) {
		return failure(ErrUnknownOutcome, "the commit was not confirmed, so it may or may not have happened")
	} else if err != nil {
		return o.explained(ctx, err)
	}
	return nil
}

// explained returns what to report for an error that ended a transaction before its commit.
func (o *Owner) explained(ctx context.Context, err error) error {
	err = o.noted(FromDriver(err))
	if ctx.Err() != nil && o.Err() == nil && (isBroken(err) || errors.Is(err, sql.ErrTxDone)) {
		return ctx.Err() // database/sql has rolled back, and may have closed the connection
	}
	if isBroken(err) { // the usual cause is eviction by a successor
		_, check := ask[any](ctx, o.name.session, o.ctx.Done(), "SELECT fence.fence_check($1, $2, $3, $4)", o.with()...)
		if _ = o.noted(check); !errors.Is(err, ErrConnectionLost) {
			err = failure(ErrConnectionLost, "no connection to the database: %v", err)
		}
	}
	if loss := o.Err(); loss != nil && is(err, ErrConnectionLost, context.Canceled, sql.ErrTxDone) {
		return loss
	}
	return err
}

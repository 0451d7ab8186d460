package fencedb // Asserting a key in the application's transaction.

import (
	"context"
	"database/sql"
	"errors"
	"time"
)

// Assert lets tx write the key's protected rows, and makes its Commit fail if the key has been
// taken over by then. The error is ErrRefused if the key is lost already. Call it before any
// savepoint, because a rollback to an earlier one undoes it.
func (o *Owner) Assert(ctx context.Context, tx *sql.Tx) error {
	ctx, cancel := o.pastStop(ctx)
	defer cancel()
	if loss := o.Err(); loss != nil {
		return loss
	} else if o.job != nil {
		o.job.noteAsserted(tx)
	}
	o.asserted.Store(tx)
	o.watch(tx)
	_, err := o.valueIn[any](ctx, tx, assert, o.with()...)
	if err == nil {
		o.Progress()
	}
	return o.explained(ctx, err)
}

// Assertion returns the SQL and the parameters that assert the key, for a transaction that is not a
// *sql.Tx. With pgx, use the function Transact instead, and with GORM, Owner.Transact. The error is
// that of Owner.Err.
//
// Run the statement in the transaction that writes: on a pool it fences nothing, and may not fail.
// The values hold the writer, so keep them from a library that logs parameters.
//
// Commit before the key is released. In a job of Once, commit before the work returns, because the
// client cannot see that such a transaction is open.
func (o *Owner) Assertion() (query string, values []any, err error) {
	if loss := o.Err(); loss != nil {
		return "", nil, loss
	}
	o.watch(nil)
	o.Progress()
	return o.name.session.dialect(assert), revealed(o.with()), nil
}

// valueIn is value in the application's transaction.
func (o *Owner) valueIn[T any](ctx context.Context, tx *sql.Tx, query string,
	values ...any) (T, error) {
	s := o.name.session
	result, err := bounded(ctx, s, s.deadline, nil, func(ctx context.Context) (T, error) {
		return value[T](ctx, s, tx, query, values...)
	})
	return result, o.noted(err)
}

// outlast makes the release a part of tx, and keeps the contexts alive, because database/sql rolls
// a transaction back when its context ends.
func (o *Owner) outlast(tx *sql.Tx) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.asserted.Store(tx)
	o.outlasted = true
	go func() {
		for !hasEnded(tx) {
			time.Sleep(100 * time.Millisecond)
		}
		// It has ended as soon as its commit begins, and pgx commits with its context.
		time.Sleep(o.name.session.lease)
		o.cancel(o.Err())
		o.stopWork(o.Err())
	}()
}

// hasEnded sends nothing, because Stmt rejects a foreign statement first.
func hasEnded(tx *sql.Tx) bool { return errors.Is(tx.Stmt(new(sql.Stmt)).Close(), sql.ErrTxDone) }

// Explain converts an error of your own transaction or its Commit as FromDriver does, and also asks
// the database whether the key is lost. If it is, the result is ErrRefused, even if err only says
// that a successor has ended the connection, or a library has hidden the refusal. A Commit whose
// connection broke may still have been stored before the loss. Lead and Once call Explain on the
// error of their work.
func (o *Owner) Explain(ctx context.Context, err error) error {
	_, err = o.explain(ctx, err)
	return err
}

// explain also returns whether the check of the key has failed.
func (o *Owner) explain(ctx context.Context, err error) (unchecked bool, _ error) {
	if err = o.noted(FromDriver(err)); err == nil {
		return false, nil
	}
	ctx, cancel := o.pastStop(ctx)
	defer cancel()
	if s := o.name.session; o.Err() == nil && ctx.Err() == nil {
		s.suspect(err)
		_, refusal := ask[any](ctx, s, o.ctx.Done(), check, o.with()...)
		unchecked = o.noted(refusal) != nil && !isPoolClosed(refusal)
	}
	_, own := errors.AsType[*Error](err)
	switch loss := o.Err(); {
	case loss != nil && is(err, ErrConnectionLost, context.Canceled, sql.ErrTxDone):
		err = loss
	case loss != nil && loss != errReleased && !own:
		err = join(loss, err, o.writer())
	}
	return unchecked, err
}

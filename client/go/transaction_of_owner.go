package fencedb // An owner's own transaction: silent rollbacks and unknown outcomes.

import (
	"context"
	"database/sql"
	"errors"
	"time"
)

// transaction is what this package needs of a transaction of database/sql or of pgx. A call may
// overlap the next one, because a caller does not wait for a driver that is late.
type transaction interface {
	// text returns the one value that a statement selects, or "" for NULL.
	text(ctx context.Context, query string, values ...any) (string, error)
	commit(ctx context.Context) error
	rollback() error
	// standard returns nil unless the transaction is one of database/sql.
	standard() *sql.Tx
}

type standardTx struct {
	session   *Session
	tx        *sql.Tx
	committed func() // from lendUntil; nil unless this package commits
}

func (t standardTx) text(ctx context.Context, query string, values ...any) (string, error) {
	found, err := value[sql.NullString](ctx, t.session, t.tx, query, values...)
	return found.String, err
}

func (t standardTx) commit(context.Context) error {
	err := t.tx.Commit()
	if err == nil {
		t.committed()
	}
	return err
}

func (t standardTx) rollback() error   { return t.tx.Rollback() }
func (t standardTx) standard() *sql.Tx { return t.tx }

func (o *Owner) assertIn(ctx context.Context, tx transaction) (err error) {
	if o.job != nil {
		err = o.job.step(ctx, o, tx)
	} else {
		_, err = tx.text(ctx, assert, o.with()...)
	}
	if err == nil {
		o.Progress()
	}
	return err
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
	s := o.name.session
	return asOwner(ctx, o, func(life, attempt context.Context) (standardTx, error) {
		t, err := s.beginFor(life, attempt) // database/sql rolls back when life ends
		if err == nil && o.job != nil {
			o.job.own.Store(t.tx, true)
		}
		return t, err
	}, func(life context.Context, t standardTx) error {
		if o.job != nil {
			defer o.job.own.Delete(t.tx)
		}
		return work(life, t.tx)
	})
}

// opener begins a transaction. life ends with the key or the call of Transact, and attempt also
// when the transaction has asserted the key or has taken too long for that. Whoever supplies an
// opener rolls back what is left open, as after a panic.
type opener[T transaction] func(life, attempt context.Context) (T, error)

// asOwner is every Transact.
func asOwner[T transaction](ctx context.Context, o *Owner, open opener[T],
	work func(life context.Context, tx T) error) error {
	ctx, done := o.inTurn(ctx)
	defer done()
	s, lost := o.name.session, o.calls.Done()
	life, cancel := until(ctx, lost)
	defer cancel()
	var tx *marked[T]
	if err := o.job.attempt(nil, func() (err error) {
		if err = o.Err(); err == nil {
			tx, err = beginAsserted(life, o, open)
		}
		return err
	}); err != nil {
		return o.explained(ctx, err)
	}
	defer o.watch(tx.standard())()
	send := func(ctx context.Context, limit time.Duration, call func(context.Context) error) error {
		_, err := bounded(ctx, s, limit, lost, func(ctx context.Context) (any, error) {
			return nil, call(ctx)
		})
		return err
	}

	err := work(life, tx.inner)
	if err == nil {
		err = o.Err()
	}
	if err == nil {
		err = send(life, s.deadline, tx.checkOpen)
	}
	if err != nil {
		tx.endedEarly = s.sqlite && isLocked(err) && tx.checkOpen(life) != nil
		_ = send(context.WithoutCancel(ctx), s.deadline, func(context.Context) error { return tx.rollback() })
		return tx.unlessStored(life, o.explained(ctx, err), o.writer())
	}
	if err = send(context.WithoutCancel(ctx), commitDeadline(s.lease), tx.commit); err == nil {
		o.Progress()
	} else if !s.sqlite && is(err, ErrConnectionLost, context.Canceled, context.DeadlineExceeded) {
		return failure(ErrUnknownOutcome,
			"the commit was not confirmed, so it may or may not have happened")
	}
	return o.explained(ctx, err)
}

func beginAsserted[T transaction](life context.Context, o *Owner,
	open opener[T]) (*marked[T], error) {
	s, lost := o.name.session, o.calls.Done()
	return repeated(life, s, s.deadline, lost, func(ctx context.Context) (*marked[T], error) {
		s.letRenewalFirst()
		inner, err := open(life, ctx)
		if err != nil {
			return nil, err
		}
		tx := &marked[T]{transaction: inner, inner: inner, session: s}
		if err = o.assertIn(ctx, tx); err == nil {
			err = ctx.Err() // the caller has stopped waiting for this attempt
		}
		if err != nil {
			_ = tx.rollback()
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
		err = join(errNoConnection, err, o.writer())
	}
	if is(err, ErrConnectionLost, context.Canceled, sql.ErrTxDone) {
		return o.Explain(ctx, err) // the usual cause is eviction by a successor
	}
	return err
}

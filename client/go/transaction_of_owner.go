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
}

type standardTx struct {
	session *Session
	tx      *sql.Tx
	end     func() // returns its connection to the pool, unless database/sql does that
}

func (t standardTx) text(ctx context.Context, query string, values ...any) (string, error) {
	found, err := value[sql.NullString](ctx, t.session, t.tx, query, values...)
	return found.String, err
}

func (t standardTx) commit(context.Context) error {
	defer t.end()
	return t.tx.Commit()
}

func (t standardTx) rollback() error {
	defer t.end()
	return t.tx.Rollback()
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
		return s.beginFor(life, attempt) // which rolls back when life ends
	}, func(life context.Context, t standardTx) error {
		if o.job != nil {
			o.job.own.Store(t.tx, true)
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
	if o.job != nil {
		o.job.running.Add(1)
		defer o.job.running.Add(-1)
	}
	ctx, done := o.inTurn(ctx)
	defer done()
	s, lost := o.name.session, o.calls.Done()
	life, cancel := until(ctx, lost)
	defer cancel()
	if loss := o.Err(); loss != nil {
		return loss
	}
	tx, err := beginAsserted(life, o, open)
	if err != nil {
		return o.explained(ctx, err)
	}
	defer o.watch(nil)()
	send := func(ctx context.Context, limit time.Duration, call func(context.Context) error) error {
		_, err := bounded(ctx, s, limit, lost, func(ctx context.Context) (any, error) {
			return nil, call(ctx)
		})
		return err
	}

	err = work(life, tx.inner)
	if err == nil {
		err = o.Err()
	}
	if err == nil {
		err = send(life, s.deadline, tx.checkOpen)
	}
	if err != nil {
		if s.sqlite { // The check also ends the loan, which must come before the rollback.
			tx.endedEarly = tx.checkOpen(life) == errNotOpen && (isLocked(err) || isRefusedCommit(err))
		}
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
		if _, err = tx.text(ctx, assert, o.with()...); err == nil {
			o.Progress()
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

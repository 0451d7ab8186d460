package fencedb

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"time"
)

// Work runs as the owner of a key. Its context ends at the loss of the key, and with the caller's.
type Work func(ctx context.Context, owner *Owner) error

func (o *Owner) run(outer context.Context, work Work) error {
	ctx, cancel := until(o.ctx, outer.Done())
	defer cancel()
	succeeded := false
	defer func() { // also after a panic
		if !succeeded {
			o.releaseOutside()
		}
	}()
	err := FromDriver(work(ctx, o))
	succeeded = err == nil
	if loss := o.Err(); loss != nil && errors.Is(err, context.Canceled) {
		return loss
	}
	return err
}

// releaseOutside keeps Release out of an open transaction, where it would let the writes of a
// failed job commit.
func (o *Owner) releaseOutside() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.asserted = nil
}

// Lead campaigns for a key and calls work, and does both again whenever the key is lost or work
// fails for lack of a connection. It releases the key and returns nil when ctx ends, so pass a
// context from signal.NotifyContext. If work returns for any other reason, so does Lead.
func (s *Session) Lead(ctx context.Context, namespace, key string, work Work, options ...Option) error {
	for {
		owner, err := s.Acquire(ctx, namespace, key, options...)
		again := false
		if err == nil {
			func() {
				defer owner.Release()
				err = owner.run(ctx, work)
				loss := owner.Err()
				again = loss != nil && loss != errReleased || isBroken(err) || errors.Is(err, ErrUnknownOutcome)
			}()
		}
		if ctx.Err() != nil || again && !sleep(ctx, 100*time.Millisecond) {
			return nil
		} else if !again {
			return err
		}
	}
}

const (
	put       = "SELECT fence.fenced_put_text($1, $2, $3, $4, $5, $6)"
	tickName  = "fence.tick"
	traceName = "fence.transaction"
)

// Once calls work as the key's owner, unless this tick or a later one is done, and returns whether
// it did. A caller waits while another one runs, so a run that fails or crashes is repeated. For a
// time, pass the scheduled time's Unix(), as the other clients do.
//
// The tick is done when the transaction given to Finish commits, or without Finish when work
// returns nil before ctx ends. If the last transaction was rolled back, Once returns an error and
// leaves the tick open. If it is still open, it gets the mark, and the caller must commit it. The
// other errors are those of Acquire, of work and of ctx.
func (s *Session) Once(ctx context.Context, namespace, key string, tick int64, work Work, options ...Option) (bool, error) {
	r, err := s.request(ctx, namespace, key, options)
	if err != nil {
		return false, err
	}
	r.skip = func(ctx context.Context) (bool, error) {
		text, err := ask[string](ctx, s, nil, "SELECT value FROM fence.fenced_values"+
			" WHERE namespace = $1 AND key = $2 AND name = $3", namespace, key, tickName)
		if err != nil || text == "" {
			return false, err
		}
		last, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return false, failure(nil, "the value fence.tick of %v is %q, which is no tick", r.name, text)
		}
		return last >= tick, nil
	}
	o, err := s.campaign(ctx, r)
	if o == nil {
		return false, err
	}
	defer o.Release()
	if done, err := r.skip(ctx); done || err != nil {
		return false, err
	}
	o.tick = &tick
	if err := o.run(ctx, work); err != nil {
		return true, err
	}
	if err = o.settle(ctx, r); err != nil {
		o.releaseOutside()
	}
	return true, err
}

// settle marks the tick after work has returned nil, unless its last transaction was rolled back.
func (o *Owner) settle(ctx context.Context, r request) error {
	s := o.name.session
	o.mu.Lock()
	finished, failed, tx, trace := o.finished, o.failed, o.asserted, o.trace
	o.mu.Unlock()
	rolledBack := failure(nil, "tick %d is not done, because the job's last transaction was rolled back", *o.tick)
	if !finished && ctx.Err() != nil { // work may have stopped halfway
		return ctx.Err()
	} else if !finished && failed {
		return rolledBack
	} else if tx != nil {
		// database/sql says only that a transaction has ended, and not how.
		err, committed := o.runIn(detached{ctx}, tx, assert), false
		switch {
		case err == nil && finished:
			return nil
		case err == nil:
			return o.Finish(ctx, tx)
		case !errors.Is(err, sql.ErrTxDone):
			return err
		case finished:
			if committed, err = r.skip(detached{ctx}); err != nil {
				return failure(ErrUnknownOutcome, "cannot confirm that tick %d is done: %v", *o.tick, err)
			}
		case trace == "": // its assertion failed
			err = o.Err()
		case s.sqlite:
			committed, err = ask[bool](ctx, s, nil, "SELECT count(*) FROM fence.fenced_values"+
				" WHERE namespace = $1 AND key = $2 AND name = $3 AND CAST(value AS TEXT) = $4",
				r.namespace, r.key, traceName, trace)
		default:
			committed, err = ask[bool](ctx, s, nil, "SELECT pg_xact_status($1::text::xid8) = 'committed'", trace)
		}
		if err == nil && !committed {
			return rolledBack
		} else if err != nil || finished {
			return err
		}
	}
	if loss := o.Err(); loss != nil {
		return loss
	}
	_, err := ask[any](detached{ctx}, s, o.ctx.Done(), put, o.with(tickName, strconv.FormatInt(*o.tick, 10))...)
	return o.noted(err)
}

// follow notes what settle needs to find out whether tx committed: its ID on PostgreSQL, and on
// SQLite, which has none, a value that tx stores.
func (o *Owner) follow(ctx context.Context, tx *sql.Tx) (err error) {
	s, trace := o.name.session, newWriter()
	if s.sqlite {
		err = o.runIn(ctx, tx, put, traceName, trace)
	} else {
		trace, err = bounded(ctx, s, s.timeout(), nil, func(ctx context.Context) (string, error) {
			return value[string](ctx, s, tx, "SELECT pg_current_xact_id()::text")
		})
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.trace = trace
	return err
}

// Finish marks the tick of Once as done in the job's last transaction, so that the job's rows and
// the mark are stored together or not at all.
func (o *Owner) Finish(ctx context.Context, tx *sql.Tx) error {
	if o.tick == nil {
		return failure(nil, "Finish needs an owner from Once")
	} else if loss := o.Err(); loss != nil {
		return loss
	}
	o.mu.Lock()
	o.finished, o.asserted = true, tx
	o.mu.Unlock()
	return o.runIn(ctx, tx, put, tickName, strconv.FormatInt(*o.tick, 10))
}

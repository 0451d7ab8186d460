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
	err := FromDriver(work(ctx, o))
	if loss := o.Err(); loss != nil && errors.Is(err, context.Canceled) {
		return loss
	}
	return err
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

const markTick = "SELECT fence.fenced_put_text($1, $2, $3, $4, 'fence.tick', $5)"

// Once calls work as the key's owner, unless this tick or a later one is done, and returns whether
// it did. A caller waits while another one runs, so a run that fails or crashes is repeated. For a
// time, pass the scheduled time's Unix(), as the other clients do.
//
// The tick is done when the transaction given to Finish commits, or without Finish when work
// returns nil. The errors are those of Acquire and of work.
func (s *Session) Once(ctx context.Context, namespace, key string, tick int64, work Work, options ...Option) (bool, error) {
	r, err := s.request(ctx, namespace, key, options)
	if err != nil {
		return false, err
	}
	r.skip = func(ctx context.Context) (bool, error) {
		text, err := ask[string](ctx, s, nil, "SELECT value FROM fence.fenced_values"+
			" WHERE namespace = $1 AND key = $2 AND name = 'fence.tick'", namespace, key)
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

	o.mu.Lock()
	finished, tx := o.finished, o.asserted
	o.mu.Unlock()
	if finished {
		return true, nil
	} else if tx != nil {
		if err := o.Finish(ctx, tx); !errors.Is(err, sql.ErrTxDone) {
			return true, err
		}
	} else if loss := o.Err(); loss != nil {
		return true, loss
	}
	_, err = ask[any](detached{ctx}, s, o.ctx.Done(), markTick, o.with(strconv.FormatInt(tick, 10))...)
	return true, o.noted(err)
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
	return o.runIn(ctx, tx, markTick, strconv.FormatInt(*o.tick, 10))
}

package fencedb // Marking a job as done when its work has returned.

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
)

// job is one call of Once.
type job struct {
	tick     sql.NullInt64
	last     standing     // the answer to the last poll
	explicit atomic.Bool  // the work has called Finish, so only that may mark the run
	running  atomic.Int32 // calls of Transact
	own      sync.Map     // the *sql.Tx of those calls

	mu       sync.Mutex
	asserted []*sql.Tx // the application's, which may have ended
}

// noteAsserted remembers tx, because it carries the mark if the work leaves it open.
func (j *job) noteAsserted(tx *sql.Tx) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if _, own := j.own.Load(tx); !own && !slices.Contains(j.asserted, tx) {
		j.asserted = append(slices.DeleteFunc(j.asserted, hasEnded), tx)
	}
}

// leftOpen returns the application's open transactions that were given to Assert.
func (j *job) leftOpen() []*sql.Tx {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(j.asserted), hasEnded)
}

// The values of fence_finish's argument steps.
const (
	marks    = ""
	onlyAsks = "failed"
)

// conclude returns nil if the job is done, or will be when its open transaction commits.
func (o *Owner) conclude(ctx context.Context) error {
	open, running := o.job.leftOpen(), o.job.running.Load() > 0
	o.stopCalls() // rolls back a Transact that is left open
	switch {
	case o.job.explicit.Load():
		return o.confirmFinish(ctx, open)
	case ctx.Err() != nil: // the work may have stopped halfway
		return ctx.Err()
	case o.Err() != nil:
		return o.Err()
	case running:
		return o.notDone("a call of Transact was still running; wait for it before the work returns")
	case len(open) > 1:
		return o.notDone("its work has left several transactions open; end them before it returns")
	case len(open) == 1:
		if _, err := o.markIn(ctx, open[0], marks); !errors.Is(err, sql.ErrTxDone) {
			return o.unmarked(ctx, err)
		}
	}
	_, err := o.markOnPool(ctx, marks)
	return err
}

// confirmFinish asks whether a call of Finish has committed, or is in an open transaction.
func (o *Owner) confirmFinish(ctx context.Context, open []*sql.Tx) error {
	due := cmp.Or(ctx.Err(), o.Err(), o.notDone("no transaction that was given to Finish or"+
		" FinishWith has committed; call it again in each attempt, and return the transaction's error"))
	for _, tx := range open {
		if done, err := o.markIn(ctx, tx, onlyAsks); done {
			return nil
		} else if o.name.session.sqlite && !errors.Is(err, sql.ErrTxDone) { // tx has the write lock
			return cmp.Or(o.unmarked(ctx, err), due)
		}
	}
	if done, err := o.markOnPool(ctx, onlyAsks); done || err != nil {
		return err
	}
	return due
}

func (o *Owner) notDone(reason string) error {
	return failure(nil, "the job %v is not done, because %s", o.name, reason)
}

// unmarked returns what to report for the result of markIn.
func (o *Owner) unmarked(ctx context.Context, err error) error {
	if err = o.explained(ctx, err); err == nil || errors.Is(err, ErrRefused) {
		return err
	}
	return join(o.notDone("its work has left a transaction open that has failed; roll that back"+
		" before the work returns"), err, o.writer())
}

// markIn returns whether the run is marked in the application's transaction, which then outlasts
// the job.
func (o *Owner) markIn(ctx context.Context, tx *sql.Tx, steps string) (bool, error) {
	done, err := o.valueIn[bool](context.WithoutCancel(ctx), tx, finish,
		o.with(o.job.last.Run, steps)...)
	if done {
		o.outlast(tx)
	}
	return done, err
}

// markOnPool sends the mark even if ctx has ended. Without its mark the job would run again, so
// after a lost connection it is repeated for one lease, while ctx and the ownership last.
func (o *Owner) markOnPool(ctx context.Context, steps string) (bool, error) {
	s, values := o.name.session, o.with(o.job.last.Run, steps)
	o.stopWork(nil)
	o.asserted.Store(nil)
	limited, cancel := context.WithTimeout(ctx, s.lease)
	defer cancel()
	done, err := ask[bool](context.WithoutCancel(ctx), s, nil, finish, values...)
	for (isBroken(err) || isReadOnly(err)) && o.Sleep(limited, renewalPause(s.lease)) == nil {
		last := err
		done, err = ask[bool](limited, s, o.ctx.Done(), finish, values...)
		if isReadOnly(err) || err != nil && limited.Err() != nil {
			err = last // The new error would hide that the job may be marked.
		}
	}
	if errors.Is(err, ErrConnectionLost) {
		return false, failure(ErrUnknownOutcome, "cannot confirm that %v is done: %v", o.name, err)
	}
	return done, o.noted(err)
}

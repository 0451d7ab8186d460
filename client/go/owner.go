package fencedb

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Owner is the ownership of one key at one epoch. Pass it to the work that it started, and never
// look one up by key: old work would borrow its successor's epoch. It is safe for concurrent use.
type Owner struct {
	name    name
	epoch   int64
	writer  func() string // a function, which fmt and loggers cannot print
	began   instant
	maxHold time.Duration // 0 without WithMaxHold
	job     *job          // nil unless it comes from Once
	shard   *Shard        // nil unless it is a shard, or a key that a shard has opened
	parent  *Owner        // of an opened key, which has no lease and ends with it
	resumes bool          // it is a leader's or a fleet's, so somebody campaigns for it at once

	ctx       context.Context
	cancel    func(cause error)
	calls     context.Context // ends with the ownership or the work, and stops the calls under way
	stopCalls context.CancelFunc

	appending sync.Mutex
	last      atomic.Int64 // the log's highest idx
	watched   atomic.Bool  // see watch

	clock   *stallClock // an opened key has its shard's
	working atomic.Bool // a leader's or a shard's work runs
	stalled atomic.Bool

	superseded  atomic.Bool // a call was refused with ZF001 or ZF003
	claimSent   atomic.Bool // see endFailoverWait
	releaseSent atomic.Bool
	answered    chan struct{} // closed when the release needs no further attempt

	mu        sync.Mutex
	stopWork  func(cause error) // cancels the context of Work
	renewal   instant           // when the last one was sent
	expiry    *time.Timer
	loss      error
	asserted  *sql.Tx // the last transaction that was given to Assert
	outlasted bool    // the contexts end after that transaction; see outlast
	released  bool
}

var errReleased = failure(ErrRefused, "the key was released")

// newOwner derives the owner's two contexts from the given ones.
func newOwner(ctx, calls context.Context, r request, epoch int64, writer string,
	last int64) *Owner {
	o := &Owner{name: r.name, epoch: epoch, writer: func() string { return writer },
		maxHold: r.maxHold, job: r.job, shard: r.shard, parent: r.parent, resumes: r.resumes,
		answered: make(chan struct{}), stopWork: func(error) {}}
	if o.parent != nil {
		o.clock = o.parent.clock
	} else if o.clock = (&stallClock{last: now()}); r.idle {
		o.clock.restart(1)
	}
	o.last.Store(last)
	o.calls, o.stopCalls = context.WithCancel(calls)
	o.ctx, o.cancel = withCancelCause(context.WithValue(ctx, r.name, o))
	return o
}

// own returns an owner whose lease the session renews.
func (s *Session) own(ctx context.Context, r request, epoch int64, writer string, last int64,
	sent instant) (*Owner, error) {
	o := newOwner(detached{ctx}, context.Background(), r, epoch, writer, last)
	o.began, o.renewal = sent, sent
	s.mu.Lock()
	closed := s.owners == nil
	if !closed {
		s.owners[o] = struct{}{}
	}
	s.mu.Unlock()
	if closed {
		_ = o.Release()
		return nil, errClosed
	}
	o.renewed(sent)
	return o, nil
}

// left returns the time until only a quarter of the lease is left, when the key is given up. That
// quarter is the time to stop work that the database cannot fence.
func (o *Owner) left() time.Duration { return o.name.session.lease*3/4 - o.renewal.elapsed() }

// renewed notes a lease that began after sent. It does not revive a key that was given up.
func (o *Owner) renewed(sent instant) {
	if o.Err() != nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.loss != nil || o.expiry != nil && !o.expiry.Stop() {
		return
	}
	o.renewal = sent
	o.expiry = time.AfterFunc(o.left(), o.expire)
}

func (o *Owner) heldTooLong() bool { return o.maxHold > 0 && o.began.elapsed() >= o.maxHold }

func (o *Owner) expire() {
	switch {
	case o.stalled.Load():
		o.lose(errStalled)
	case o.heldTooLong():
		o.lose(failure(ErrRefused, "the key was held for longer than WithMaxHold allows"))
	default:
		o.lose(failure(ErrRefused, "the lease was not renewed in time and may expire"))
	}
}

// end records the first reason for which the key is not owned, and returns whether this is it.
func (o *Owner) end(reason error) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.loss != nil {
		return false
	}
	if o.loss = reason; o.expiry != nil {
		o.expiry.Stop()
	}
	if o.stopCalls(); !o.outlasted {
		o.cancel(reason)
		o.stopWork(reason)
	}
	if o.parent != nil {
		o.shard.forget(o.name)
	}
	s := o.name.session
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.owners, o)
	return true
}

func (o *Owner) lose(reason error) {
	if code := codeOf(reason); code == "ZF001" || code == "ZF003" {
		o.superseded.Store(true) // also if the key has ended already
	}
	if s := o.name.session; o.end(reason) {
		s.log("%v: %s lost %v%s", reason, s.label, o, o.inferred(reason))
	}
}

// isLost tells whether the ownership has ended other than by a release.
func (o *Owner) isLost() bool {
	loss := o.Err()
	return loss != nil && loss != errReleased
}

// inferred adds to a refusal that names a successor, and so no longer mentions a depose.
func (o *Owner) inferred(reason error) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if codeOf(reason) == "ZF001" && o.parent == nil && o.left() > 0 {
		return "; the lease had not expired, so the owner was deposed or superseded"
	}
	return ""
}

// noted ends the ownership if err refuses this very owner, and returns err.
func (o *Owner) noted(err error) error {
	var refusal *Error
	if errors.As(err, &refusal) && is(err, ErrRefused, ErrConflict) &&
		refusal.Detail["namespace"] == o.name.namespace && refusal.Detail["key"] == o.name.key {
		o.lose(refusal)
	}
	return err
}

// with returns the arguments of a call as this owner.
func (o *Owner) with(more ...any) []any {
	return append([]any{o.name.namespace, o.name.key, o.epoch, o.writer()}, more...)
}

// Epoch returns the number that rises with each new owner of the key.
func (o *Owner) Epoch() int64 { return o.epoch }

// Writer returns the secret that identifies this owner in SQL. Pass it only as a parameter.
func (o *Owner) Writer() string { return o.writer() }

// String names the key and the epoch.
func (o *Owner) String() string { return fmt.Sprintf("%v at epoch %d", o.name, o.epoch) }

// Context returns a context that ends when the key is lost or released. From Go 1.20 on,
// context.Cause gives the error of Owner.Err for it.
func (o *Owner) Context() context.Context { return o.ctx }

// Err returns why the key is no longer owned, or nil. It sends nothing. Besides a refusal, the
// reason can be that only a quarter of the lease is left, after a stall or failed renewals.
func (o *Owner) Err() error {
	o.mu.Lock()
	loss, overdue := o.loss, o.left() <= 0
	o.mu.Unlock()
	if loss == nil && o.parent != nil {
		return o.parent.Err()
	} else if loss == nil && overdue { // the timer is late after a pause or the machine's sleep
		o.expire()
		return o.Err()
	}
	return loss
}

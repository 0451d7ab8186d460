package fencedb // The public Owner, and the contexts of its work.

import (
	"context"
	"database/sql"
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
	resumes bool          // it is a leader's or a fleet's, so this process campaigns again at once

	ctx       context.Context
	cancel    func(cause error)
	calls     context.Context // ends with the ownership or the work, and stops the calls under way
	stopCalls context.CancelFunc

	appending chan struct{} // see lockLog
	last      atomic.Int64  // the log's highest idx
	watched   atomic.Bool   // see watch

	clock   *stallClock // an opened key has its shard's
	working atomic.Bool // a leader's or a shard's work runs
	stalled atomic.Bool

	renewal     atomic.Pointer[instant] // when the last one was sent
	asserted    atomic.Pointer[sql.Tx]  // the last one given to Assert; Release may join it
	released    atomic.Bool
	superseded  atomic.Bool // a call was refused with ZF001 or ZF003
	claimSent   atomic.Bool // see endFailoverWait
	releaseSent atomic.Bool
	announced   atomic.Bool   // see logAcquired
	abandoned   atomic.Bool   // see logNotReleased
	answered    chan struct{} // closed when the release needs no further attempt

	mu        sync.Mutex
	stopWork  func(cause error) // cancels the context of Work
	expiry    *time.Timer
	loss      error
	outlasted bool // the contexts end after the asserted transaction; see outlast
}

// newOwner derives the owner's two contexts from the given ones.
func newOwner(ctx, calls context.Context, r request, won standing, sent instant) *Owner {
	o := &Owner{name: r.name, epoch: won.Epoch, writer: func() string { return won.Writer },
		maxHold: r.maxHold, job: r.job, shard: r.shard, parent: r.parent, resumes: r.resumes,
		began: sent, answered: make(chan struct{}), stopWork: func(error) {},
		appending: make(chan struct{}, 1)}
	if o.parent != nil {
		o.clock = o.parent.clock
	} else if o.clock = (&stallClock{last: now()}); r.idle {
		o.clock.restart(1)
	}
	o.last.Store(won.Last)
	o.renewal.Store(&sent)
	o.calls, o.stopCalls = context.WithCancel(calls)
	o.ctx, o.cancel = context.WithCancelCause(context.WithValue(ctx, r.name, o))
	return o
}

// with returns the arguments of a call as this owner.
func (o *Owner) with(more ...any) []any {
	return append([]any{o.name.namespace, o.name.key, o.epoch, hidden{o.writer}}, more...)
}

// Epoch returns the number that rises with each new owner of the key.
func (o *Owner) Epoch() int64 { return o.epoch }

// Writer returns the secret that identifies this owner in SQL. Pass it only as a parameter.
func (o *Owner) Writer() string { return o.writer() }

// String names the key and the epoch.
func (o *Owner) String() string { return fmt.Sprintf("%v at epoch %d", o.name, o.epoch) }

// Context returns a context that ends when the key is lost or released. context.Cause gives the
// error of Owner.Err for it.
func (o *Owner) Context() context.Context { return o.ctx }

// Work runs as the owner of a key. ctx ends when the key is lost, or when the caller's context
// ends. It has the caller's deadline.
type Work func(ctx context.Context, owner *Owner) error

// workContext returns a context that ends with outer or the ownership.
func (o *Owner) workContext(outer context.Context) (context.Context, func(cause error)) {
	ctx, cancel := context.WithCancelCause(context.WithValue(outer, o.name, o))
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.stopWork = cancel; o.loss != nil {
		cancel(o.loss)
	}
	return ctx, cancel
}

// run calls work. If that succeeds, its context lives on until the release. The results are those
// of explain.
func (o *Owner) run(outer context.Context, work Work) (unchecked bool, _ error) {
	ctx, _ := o.workContext(outer)
	return o.explain(outer, o.orAbandon(func() error { return work(ctx, o) }))
}

// orAbandon ends the work's transactions if do fails or panics. It also keeps Release out of one
// that stays open, where it would let the writes of failed work commit.
func (o *Owner) orAbandon(do func() error) error {
	succeeded := false
	defer func() {
		if !succeeded {
			o.stopCalls()
			o.stopWork(nil)
			o.asserted.Store(nil)
		}
	}()
	err := do()
	succeeded = err == nil
	return err
}

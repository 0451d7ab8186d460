package fencedb // The claim that ends the wait after a failover, and when not to send it.

import (
	"context"
	"sync"
	"time"
)

// failoverWait is what a session has logged of the wait after a failover.
type failoverWait struct {
	mu  sync.Mutex
	end time.Time
}

// isNew is true once for each wait.
func (w *failoverWait) isNew(remainingMs int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	isNew := time.Now().After(w.end)
	if isNew {
		w.end = time.Now().Add(time.Duration(remainingMs)*time.Millisecond + time.Second)
	}
	return isNew
}

// mayClaim tells whether the former primary of a failover cannot have leased the key to another.
func (o *Owner) mayClaim() bool {
	return o.resumes &&
		o.left() > 0 &&
		!o.releaseSent.Load() && // a successor may have followed
		!o.superseded.Load() // the failover may have lost that successor or depose
}

// endFailoverWait asks whether there was a failover, and then claims the key without a lease, so
// that the next owner need not wait for failover_wait. The error is that of the question.
func (o *Owner) endFailoverWait() error {
	s := o.name.session
	if s.sqlite || !o.mayClaim() {
		return nil
	}
	send := func(ctx context.Context, conn runner) (any, error) {
		_, err := commit[any](ctx, s, conn, check, o.with()...)
		if codeOf(err) == "ZF007" && o.mayClaim() && !o.claimSent.Swap(true) {
			_, _ = commit[any](ctx, s, conn, claim, o.name.namespace, o.name.key, o.epoch+1,
				hide(newWriter()))
		}
		return nil, err
	}
	_, err := onOneConnection(context.Background(), s, releaseDeadline, send)
	return err
}

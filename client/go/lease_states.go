package fencedb // One lease: its states, and when it counts as lost.

import (
	"context"
	"errors"
	"time"
)

var errReleased = failure(ErrRefused, "the key was released")

// own returns an owner whose lease the session renews.
func (s *Session) own(ctx context.Context, r request, won standing, sent instant) (*Owner, error) {
	o := newOwner(context.WithoutCancel(ctx), context.Background(), r, won, sent)
	s.mu.Lock()
	closed := s.owners == nil
	if !closed {
		s.owners[o], s.holders[o.name] = struct{}{}, o
	}
	s.mu.Unlock()
	if closed {
		_ = o.Release()
		return nil, errClosed
	}
	o.renewed(sent)
	return o, nil
}

// left returns the time until the key is given up.
func (o *Owner) left() time.Duration {
	return lossAfter(o.name.session.lease) - o.renewal.Load().elapsed()
}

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
	o.renewal.Store(&sent)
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
	if delete(s.owners, o); s.holders[o.name] == o {
		delete(s.holders, o.name)
	}
	return true
}

func (o *Owner) lose(reason error) {
	if code := codeOf(reason); code == "ZF001" || code == "ZF003" {
		o.superseded.Store(true) // also if the key has ended already
	}
	if s := o.name.session; o.end(reason) {
		s.log(o.about(warning("lost")).withCode(reason), "%v: %s lost %v%s",
			reason, s.label, o, o.inferred(reason))
	}
}

// isLost tells whether the ownership has ended other than by a release.
func (o *Owner) isLost() bool {
	loss := o.Err()
	return loss != nil && loss != errReleased
}

// inferred adds to a refusal that names a successor, and so no longer mentions a depose.
func (o *Owner) inferred(reason error) string {
	if codeOf(reason) == "ZF001" && o.parent == nil && o.left() > 0 {
		return "; the lease had not expired, so the owner was deposed or superseded"
	}
	return ""
}

// noted ends the ownership if err refuses this very owner, and returns err. The refused commit of a
// repeated transaction says nothing about the key.
func (o *Owner) noted(err error) error {
	if refusal, ok := errors.AsType[*Error](err); ok &&
		(is(err, ErrRefused) || is(err, ErrConflict) && refusal.Detail["already_stored"] != true) &&
		refusal.Detail["namespace"] == o.name.namespace && refusal.Detail["key"] == o.name.key {
		o.lose(refusal)
	}
	return err
}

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

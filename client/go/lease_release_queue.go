package fencedb // Releases and resignations, and their repetition.

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
)

// Release stops renewing and gives the key up. Call it after a loss too. After an error, the
// session keeps trying until Close: while the error is transient, or the lease may still run.
//
// If the last transaction that was given to Assert is still open, the release becomes a part of
// that transaction, so that it can still commit. Close the transaction's Rows first.
func (o *Owner) Release() error { return o.release(true) }

func (o *Owner) release(mayJoin bool) error {
	o.end(errReleased)
	if tx := o.asserted.Load(); o.released.Swap(true) {
		return nil
	} else if mayJoin && tx != nil && !hasEnded(tx) {
		o.releaseSent.Store(true)
		if _, err := o.valueIn[any](context.Background(), tx, release, o.with()...); err == nil {
			o.logReleased()
			close(o.answered)
			o.name.wakeWaiters()
			return nil
		}
	}
	return o.name.session.sendOrQueue(&queuedRelease{send: o.sendRelease, owner: o})
}

func (o *Owner) sendRelease() error {
	if err := o.endFailoverWait(); isBroken(err) || isReadOnly(err) {
		return err
	}
	o.releaseSent.Store(true)
	return o.name.session.giveUp(release, o.with()...)
}

// giveUp sends a release or a resignation.
func (s *Session) giveUp(query string, values ...any) error {
	send := func(ctx context.Context, conn runner) (any, error) {
		s.letRenewalFirst()
		return commit[any](ctx, s, conn, query, values...)
	}
	_, err := onOneConnection(context.Background(), s, releaseDeadline, send)
	return err
}

// queuedRelease is a release or a resignation.
type queuedRelease struct {
	send  func() error
	owner *Owner                // nil if the campaign has returned none
	last  atomic.Pointer[error] // of the last attempt that is to be repeated

	sending sync.Mutex // or one attempt's claim could follow another's release
	over    bool
}

// try returns whether it must be sent again.
func (r *queuedRelease) try(s *Session) (again bool, err error) {
	r.sending.Lock()
	defer r.sending.Unlock()
	if r.over {
		return false, nil
	}
	err = r.send()
	held := r.owner != nil && !errors.Is(err, ErrRefused) && r.owner.renewal.Load().elapsed() < s.lease
	switch {
	case err == nil:
		s.succeeded(r)
	case s.ctx.Err() == nil && (isTransient(err) || s.outlasts(err, held)):
		r.last.Store(&err)
		s.failed(r, err)
		return true, err
	default:
		s.withdraw(r)
	}
	if r.over = true; r.owner == nil {
		return false, err
	} else if err == nil || errors.Is(err, ErrRefused) {
		r.owner.logReleased()
	} else {
		r.owner.logNotReleased(err)
	}
	close(r.owner.answered)
	r.owner.name.wakeWaiters()
	return false, err
}

func (s *Session) queuedReleases() []*queuedRelease {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.releases
}

// flushReleases makes a last attempt for Close, because the database may be back by now.
func (s *Session) flushReleases() {
	_, _ = timed(s.ctx, releaseDeadline, nil, func(ctx context.Context) (any, error) {
		for _, r := range s.queuedReleases() {
			if _, err := r.try(s); isBroken(err) || ctx.Err() != nil {
				break
			}
		}
		return nil, nil
	})
}

// abandonReleases does not leave its warnings to the background, because the process may exit as
// soon as the session has closed.
func (s *Session) abandonReleases() {
	for _, r := range s.queuedReleases() {
		if r.owner != nil && !isClosed(r.owner.answered) {
			r.owner.logNotReleased(*r.last.Load())
		}
	}
}

// undo ends a campaign that returns no owner.
func (s *Session) undo(query string, values ...any) {
	_ = s.sendOrQueue(&queuedRelease{send: func() error { return s.giveUp(query, values...) }})
}

// sendOrQueue returns the error of the first attempt. It goes on trying in the background, or this
// process would have to wait for its own lease.
func (s *Session) sendOrQueue(r *queuedRelease) error {
	again, err := r.try(s)
	if again {
		s.mu.Lock()
		if s.releases = append(s.releases, r); len(s.releases) == 1 {
			go s.repeatReleases(r)
		}
		if s.mu.Unlock(); s.ctx.Err() != nil {
			s.abandonReleases()
		}
	}
	return err
}

// repeatReleases sends one at a time, so that they do not crowd out other calls. One that fails
// goes behind the others.
func (s *Session) repeatReleases(first *queuedRelease) {
	for again := true; !again || sleep(s.ctx, releasePause); {
		again, _ = first.try(s)
		s.mu.Lock()
		if s.releases = s.releases[1:]; again {
			s.releases = append(s.releases, first)
		}
		if len(s.releases) == 0 || s.ctx.Err() != nil { // abandonReleases reads the rest
			s.mu.Unlock()
			return
		}
		first = s.releases[0]
		s.mu.Unlock()
	}
}

package fencedb // A leader's terms.

import (
	"context"
	"sync/atomic"
	"time"
)

// WithRetry makes Lead go on after any error of its work. Lead then logs the error, releases the
// key, pauses, and campaigns again. The pause doubles from 2 s to 32 s, or from a fifth of a lease
// that is shorter than 10 s. It starts again after a term that lasts as long as the longest pause.
// A panic and stuck work still end Lead. Other calls ignore this option.
func WithRetry() Option { return func(r *request) { r.retry = true } }

// Lead campaigns for a key and calls work as its owner. It does both again whenever the key is
// lost, or work fails while the key cannot be checked or with a transient error, such as a broken
// connection or a deadlock. After a full disk it does so too, with the pause of WithRetry. If work
// returns for any other reason, Lead returns the same result. When ctx ends, Lead releases the key
// and returns nil, so pass a context from signal.NotifyContext.
//
// Its other errors are those of Session.Acquire. Once one campaign was answered, no error of the
// database ends Lead, except logins that are refused for ten leases.
//
// Under WithMaxStall, work runs on another goroutine. A panic or runtime.Goexit there is repeated
// on the caller's goroutine. If work is stuck after a loss, Lead leaves it running and returns the
// loss, which is ErrRefused. Exit then, so that a supervisor restarts the process.
func (s *Session) Lead(ctx context.Context, namespace, key string, work Work,
	options ...Option) error {
	var started atomic.Bool
	leading := func(r *request) {
		r.awaitsServer, r.resumes, r.leads, r.started = true, true, true, &started
	}
	options = append([]Option{leading}, options...)
	for pause := (workPause{}); ; {
		var owner *Owner
		r, err := s.request(ctx, namespace, key, options)
		if err == nil {
			owner, err = s.campaign(ctx, r)
		}
		again := false
		if err == nil {
			again, err = owner.serve(ctx, work, r.retry, &pause)
		}
		// Work that fails at once must not use up epochs at full speed.
		if again {
			open, cancel := until(ctx, s.ctx.Done())
			sleep(open, max(termInterval-owner.began.elapsed(), time.Until(pause.until)))
			cancel()
		}
		if ctx.Err() != nil {
			return nil
		} else if !again {
			return err
		}
	}
}

// serve is one term of a leader. It returns whether another one is to follow, and sets its pause.
func (o *Owner) serve(ctx context.Context, work Work, retry bool,
	pause *workPause) (again bool, _ error) {
	defer o.Release()
	o.logAcquired()
	s := o.name.session
	o.working.Store(true)
	var unchecked bool
	var err error
	if run := func() { unchecked, err = o.run(ctx, work) }; !s.limitsStalls() {
		run()
	} else if !o.runUnlessStuck(run) {
		s.log(o.about(warning("stuck")), "fencedb: the work of %v has not ended since its loss, so"+
			" %s cannot lead again; restart the process", o, s.label)
		return false, o.Err()
	}
	if lost := o.isLost(); lost || err == nil || ctx.Err() != nil {
		*pause = pause.after(o, false, false)
		return lost, err
	} else if s.isWorkLockedOut(err) {
		return false, givingUp(err)
	}
	atOnce := (unchecked || needsNoPause(err)) && !isDiskFull(err)
	if again = atOnce || retry || isDiskFull(err); again {
		*pause = pause.after(o, true, !atOnce)
		o.logFailure(err)
	}
	return again, err
}

package fencedb // A leader's terms.

import (
	"context"
	"errors"
)

// Lead campaigns for a key and calls work as its owner. It does both again whenever the key is
// lost, or work fails with a transient error, such as a broken connection or a deadlock. If work
// returns for any other reason, Lead returns the same result. When ctx ends, Lead releases the key
// and returns nil, so pass a context from signal.NotifyContext.
//
// Its other errors are those of Session.Acquire. Once it has led, its campaign treats ZF012 as
// transient.
//
// Under WithMaxStall, work runs on another goroutine. A panic or runtime.Goexit there is repeated
// on the caller's goroutine. If work is stuck after a loss, Lead leaves it running and returns the
// loss, which is ErrRefused. Exit then, so that a supervisor restarts the process.
func (s *Session) Lead(ctx context.Context, namespace, key string, work Work,
	options ...Option) error {
	var start goodStart
	leading := func(r *request) { r.awaitsServer, r.resumes, r.start = true, true, &start }
	options = append([]Option{leading}, options...)
	for {
		owner, err := s.Acquire(ctx, namespace, key, options...)
		again := false
		if err == nil {
			start = goodStart{made: true}
			again, err = owner.serve(ctx, work)
		}
		// Work that fails at once must not use up epochs at full speed.
		if ctx.Err() != nil || again && !sleep(ctx, termInterval-owner.began.elapsed()) {
			return nil
		} else if !again {
			return err
		}
	}
}

// serve is one term of a leader, and returns whether another one is to follow.
func (o *Owner) serve(ctx context.Context, work Work) (again bool, _ error) {
	defer o.Release()
	s := o.name.session
	o.working.Store(true)
	var err error
	if run := func() { err = o.run(ctx, work) }; !s.limitsStalls() {
		run()
	} else if !o.runUnlessStuck(run) {
		s.log("fencedb: the work of %v has not ended since its loss, so %s cannot lead again;"+
			" restart the process", o, s.label)
		return false, o.Err()
	}
	if o.isLost() {
		return true, err
	} else if again = isTransient(err) || errors.Is(err, ErrUnknownOutcome); again {
		s.warn("could not go on leading", err)
	}
	return again, err
}

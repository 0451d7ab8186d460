package fencedb

import (
	"context"
	"errors"
	"runtime"
	"runtime/debug"
	"time"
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
	leading := func(r *request) { r.patient, r.resumes, r.start = true, true, &start }
	options = append([]Option{leading}, options...)
	for pause := 50 * time.Millisecond; ; {
		owner, err := s.Acquire(ctx, namespace, key, options...)
		again := false
		if err == nil {
			start = goodStart{made: true}
			again, err = owner.serve(ctx, work)
			if pause = grown(pause); owner.began.elapsed() > time.Second {
				pause = 100 * time.Millisecond
			}
		}
		if ctx.Err() != nil || again && !sleep(ctx, pause) {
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
	} else if !o.oversee(run) {
		s.log("fencedb: the work of %v has not ended since its loss, so %s cannot lead again;"+
			" restart the process", o, s.label)
		return false, o.Err()
	}
	if o.isLost() {
		return true, err
	} else if again = isPassing(err) || errors.Is(err, ErrUnknownOutcome); again {
		s.warn("could not go on leading", err)
	}
	return again, err
}

// oversee calls run on another goroutine, and ends as that does. It returns false if run is stuck.
func (o *Owner) oversee(run func()) bool {
	running, end := context.WithCancel(context.Background())
	abandoned, endings := make(chan struct{}), make(chan func())
	go func() {
		ending := runtime.Goexit // unless run returns or panics
		defer func() {
			end()
			select {
			case endings <- ending:
			case <-abandoned:
				ending()
			}
		}()
		ending = o.name.session.caught(run)
	}()
	if o.staysStuck(running) {
		close(abandoned)
		return false
	}
	(<-endings)()
	return true
}

// caught calls run, and returns a function that repeats its panic, if there was one.
func (s *Session) caught(run func()) (ending func()) {
	defer func() {
		if ending == nil {
			cause, stack := recover(), debug.Stack()
			ending = func() {
				s.logf("fencedb: the leader's work has panicked in %s", stack) // the repeat has another
				panic(cause)
			}
		}
	}()
	run()
	return func() {}
}

// staysStuck returns false when running ends, or true when the work has outlasted its key for long.
func (o *Owner) staysStuck(running context.Context) bool {
	s := o.name.session
	awaits := func(event <-chan struct{}) bool {
		select {
		case <-event:
			return true
		case <-running.Done():
			return false
		}
	}
	if !awaits(o.ctx.Done()) || !o.isLost() || !sleep(running, s.lease/4) {
		return false
	}
	go o.release(false)
	// Work that waits for the database is not at fault, and a restart would not help it. But on
	// SQLite the work itself may have the write lock.
	if !s.sqlite && !o.superseded.Load() && !awaits(o.answered) {
		return false
	}
	return (o.Err() == errStalled || sleep(running, s.maxStall)) && sleep(running, s.lease)
}

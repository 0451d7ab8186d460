package fencedb // Work that outlasts the loss of its key.

import (
	"context"
	"runtime"
	"runtime/debug"
)

// runUnlessStuck calls run on another goroutine, and ends as that does, or else returns false.
func (o *Owner) runUnlessStuck(run func()) bool {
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
		ending = o.caught(run)
	}()
	if o.staysStuck(running) {
		close(abandoned)
		return false
	}
	(<-endings)()
	return true
}

// caught calls run, and returns a function that repeats its panic, if there was one.
func (o *Owner) caught(run func()) (ending func()) {
	defer func() {
		if ending == nil {
			cause, stack := recover(), debug.Stack()
			ending = func() {
				o.name.session.logLines(o.about(warning("panicked")), // the repeat has another stack
					"fencedb: the leader's work has panicked in "+string(stack))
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
	if !await(running, o.ctx.Done()) || !o.isLost() || !sleep(running, s.lease-lossAfter(s.lease)) {
		return false
	}
	go o.release(false)
	// Work that waits for the database is not at fault, and a restart would not help it. But on
	// SQLite the work itself may have the write lock.
	if !s.sqlite && !o.superseded.Load() && !await(running, o.answered) {
		return false
	}
	return (o.Err() == errStalled || sleep(running, s.maxStall)) && sleep(running, s.lease)
}

// leaveIfStuck is for a shard that was lost by a stall. The quotas give it back to this member
// again and again, so one in which hung work piles up must leave.
func (f *Fleet) leaveIfStuck(stalled *Shard) {
	const why = "the work of %v has stalled while its earlier work still runs, so %s leaves the" +
		" fleet; restart the process"
	stuck := false
	f.mu.Lock()
	for other := range f.works {
		if other.number == stalled.number && other != stalled && f.ctx.Err() == nil {
			stuck, f.unfit = true, failure(ErrRefused, why, stalled, f.session.label)
			f.leave()
		}
	}
	f.mu.Unlock()
	if stuck {
		f.session.log(stalled.about(warning("stuck")), "fencedb: "+why, stalled, f.session.label)
	}
}

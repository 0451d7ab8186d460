package fencedb // A shard's work, and the pause after it has failed.

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"
)

// workPause keeps a shard whose work fails again and again from being taken at every poll.
type workPause struct {
	intervals time.Duration // of the pause, which doubles with each failure in a row
	until     time.Time
}

// enter begins the work or an admission. Only a shard with neither cannot stall.
func (sh *Shard) enter() {
	if sh.users.Add(1); sh.busy.Add(1) == 1 {
		sh.clock.restart(-1)
	}
}

func (sh *Shard) exit() {
	if sh.Progress(); sh.busy.Add(-1) == 0 {
		sh.clock.restart(1)
	}
	sh.users.Done()
}

func (sh *Shard) start() {
	f := sh.fleet
	sh.stopping, sh.stop = sh.workContext(context.WithValue(f.ctx, sh, true))
	f.running.Add(1)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held[sh.number] = sh // first, so that its work finds it in Shards and Admit
	if f.work != nil {
		sh.enter()
		sh.working.Store(true)
		f.works[sh] = struct{}{}
		go sh.work()
	}
	go sh.drain()
}

func (sh *Shard) work() {
	s := sh.name.session
	defer sh.exit()
	var failed any
	defer func() {
		// Otherwise one bad shard would end each member in turn.
		if cause := recover(); cause != nil {
			failed = cause
			defer s.logf("%s", debug.Stack())
		}
		sh.ended(failed)
	}()
	err := sh.fleet.work(sh.stopping, sh)
	if stop := sh.stopping.Err(); err == nil || stop != nil && !errors.Is(err, errStopped) &&
		(errors.Is(err, stop) || isCancelled(err)) {
		return
	}
	err = sh.Explain(sh.ctx, err)
	if loss := sh.Err(); loss == nil || !is(err, ErrRefused, loss) {
		failed = err
	}
}

// ended notes the end of the work, with an error, the value of a panic, or nil.
func (sh *Shard) ended(cause any) {
	f := sh.fleet
	err, _ := cause.(error)
	sh.working.Store(false)
	f.mu.Lock()
	delete(f.works, sh)
	if cause == nil || sh.began.elapsed() >= 32*f.interval {
		delete(f.failing, sh.number)
	}
	if cause != nil && !isTransient(err) && !errors.Is(err, ErrUnknownOutcome) {
		intervals := min(max(2*f.failing[sh.number].intervals, 2), 32)
		f.failing[sh.number] = workPause{intervals, time.Now().Add(intervals * f.interval)}
	}
	f.mu.Unlock()
	if cause == nil {
		return
	}
	sh.failed.Store(true)
	sh.stop(nil)
	sh.name.session.log("fencedb: the work of %v failed: %s", sh,
		strings.ReplaceAll(fmt.Sprint(cause), sh.writer(), "(writer)"))
}

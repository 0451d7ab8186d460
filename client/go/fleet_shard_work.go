package fencedb // A shard's work, and the pause after it has failed.

import (
	"context"
	"errors"
	"runtime/debug"
)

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
	sh.logAcquired()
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
			defer s.logLines(sh.about(warning("panicked")), string(debug.Stack()))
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
	failed := cause != nil
	f.failing[sh.number] = f.failing[sh.number].after(sh.Owner, failed, failed && !needsNoPause(err))
	if f.session.isWorkLockedOut(err) && f.ctx.Err() == nil {
		f.unfit = givingUp(err)
		f.leave()
	}
	f.mu.Unlock()
	if cause == nil {
		return
	}
	sh.failed.Store(true)
	sh.stop(nil)
	sh.logFailure(cause)
}

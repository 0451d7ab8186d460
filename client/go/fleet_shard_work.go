package fencedb

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// ShardWork runs as the owner of a shard. ctx ends when the shard is to stop or is lost. A stopping
// shard drains: it stays owned until the work has returned, or the time of WithDrain has passed.
//
// The methods of the shard, and of the keys that it has opened, still accept ctx after the stop has
// ended it. So keep passing ctx to them, and test ctx.Err() in your loop. A deadline that you add
// still applies, and Sleep does end at the stop. To any other call that must go on after the stop,
// pass shard.Context(), which ends at the release.
//
// Work that returns nil keeps its shard. An error or a panic is logged and stops only this shard,
// which is taken again after a pause. The pause grows to 32 polls if the work keeps failing. A
// member polls every second, or ten times per lease if that is more often.
type ShardWork func(ctx context.Context, shard *Shard) error

// Shard is the owner of one shard of a fleet. The fleet releases it.
type Shard struct {
	*Owner
	fleet    *Fleet
	number   int
	stopping context.Context // the work's
	stop     func(cause error)
	users    sync.WaitGroup // the work and the admissions
	busy     atomic.Int32   // the same count, which a WaitGroup does not tell
	failed   atomic.Bool    // its work has

	openedMu sync.Mutex
	opened   map[name]*opening // nil after the release
}

// Number returns the shard's number, counted from 0.
func (sh *Shard) Number() int { return sh.number }

// Transact is like Owner.Transact, and also gives work a context for its statements. That context
// goes on while the shard drains, unlike the one that ShardWork gets. Name the parameter ctx, so
// that it hides the outer context.
func (sh *Shard) Transact(ctx context.Context, work func(context.Context, *sql.Tx) error) error {
	return sh.transact(ctx, work)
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
	if cause == nil || sh.began.elapsed() >= 32*f.interval() {
		delete(f.failing, sh.number)
	}
	if cause != nil && !isPassing(err) && !errors.Is(err, ErrUnknownOutcome) {
		intervals := shorter(longer(2*f.failing[sh.number].intervals, 2), 32)
		f.failing[sh.number] = setback{intervals, time.Now().Add(intervals * f.interval())}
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

// drain releases the shard after its stop, and keeps its number from new work until the old work
// has ended.
func (sh *Shard) drain() {
	f := sh.fleet
	defer f.running.Done()
	<-sh.stopping.Done()
	limit := f.drain
	if sh.Err() == errStalled {
		// A quarter of its lease is left, within which it is to be taken again, after a poll.
		limit = shorter(limit, f.session.lease/8)
	}
	f.mu.Lock() // no admission is added after this
	drained, finish := context.WithTimeout(context.Background(), limit)
	f.mu.Unlock()
	go func() {
		sh.users.Wait()
		finish()
	}()
	select {
	case <-drained.Done():
	case <-sh.ctx.Done():
	}
	late := drained.Err() != nil && sh.busy.Load() > 0 // before the refusals end them
	if sh.end(errReleased); sh.Err() == errStalled {
		f.leaveIfStuck(sh)
	}
	sh.openedMu.Lock()
	sh.opened = nil
	sh.openedMu.Unlock()
	f.release(sh)
	if <-drained.Done(); late || sh.busy.Load() > 0 {
		f.session.log("fencedb: the work or an admission of %v did not end within its drain", sh)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.held, sh.number)
}

package api

import (
	"context"
	"database/sql"
	"math"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"fencedb"
)

var impatient = []fencedb.SessionOption{brisk, fencedb.WithMaxStall(4 * time.Second)}

func TestMaxStallIsAtLeastTheLease(t *testing.T) {
	s := open(t, fencedb.WithMaxStall(math.MaxInt64))
	for _, stall := range []time.Duration{-time.Hour, 60, 29 * time.Second} {
		_, err := fencedb.NewSession(ctx, s.db, fencedb.WithMaxStall(stall))
		s.says(err, "WithMaxStall must be at least the lease of 30s, not "+stall.String())
	}
	open(t, fencedb.WithMaxStall(time.Second), fencedb.WithLease(time.Second)) // in any order
}

func TestSleepEndsWithItsTimeItsContextOrTheKey(t *testing.T) {
	t.Parallel()
	s := open(t)
	owner := s.acquire()
	s.is(owner.Sleep(ctx, time.Millisecond), nil)
	brief, cancel := context.WithTimeout(ctx, time.Millisecond)
	defer cancel()
	s.is(owner.Sleep(brief, never), context.DeadlineExceeded)
	go owner.Release()
	s.is(owner.Sleep(ctx, never), fencedb.ErrRefused)

	m := s.alone(ctx)
	go m.Leave()
	s.is(m.shard.Sleep(m.work, never), context.Canceled)
}

func panics() { panic(os.ErrClosed) }

func TestLeadEndsItsCallerAsItsWorkEnded(t *testing.T) {
	var logged atomic.Value
	s := open(t, fencedb.WithMaxStall(never), fencedb.WithLogger(func(_ string, values ...any) {
		if stack, is := values[0].(string); is && strings.Contains(stack, "panicked") {
			logged.Store(stack)
		}
	}))
	ending := func(end func()) (result any) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			result = "no return"
			defer func() { result = []any{result, recover()} }()
			result = s.Lead(ctx, "scene", s.key, func(context.Context, *fencedb.Owner) error {
				end()
				return os.ErrExist
			})
		}()
		s.awaits(done)
		s.is(s.acquire().Release(), nil)
		return result
	}
	s.equal(ending(func() {}), []any{os.ErrExist, nil})
	s.equal(ending(runtime.Goexit), []any{"no return", nil})
	s.equal(logged.Load(), nil)
	s.equal(ending(panics), []any{"no return", os.ErrClosed})
	s.equal(strings.Contains(logged.Load().(string), "api.panics"), true)
}

// The owners run side by side, so the one that stalls shows that the others had the time to.
func TestWhatIsProgress(t *testing.T) {
	t.Parallel()
	s := open(t, impatient...)
	steps := map[string]func(*fencedb.Owner){
		"Assertion": func(o *fencedb.Owner) { o.Assertion() },
		"Sleep":     func(o *fencedb.Owner) { o.Sleep(ctx, never) },
		"Assert": func(o *fencedb.Owner) {
			if tx, err := s.db.Begin(); err == nil {
				o.Assert(ctx, tx)
				tx.Rollback()
			}
		}}
	repeating := func(key string, step func(*fencedb.Owner)) *fencedb.Owner {
		owner, err := s.Acquire(ctx, "scene", s.key+key)
		s.is(err, nil)
		go func() {
			for ; owner.Err() == nil; time.Sleep(200 * time.Millisecond) {
				step(owner)
			}
		}()
		return owner
	}
	owners := map[string]*fencedb.Owner{}
	for key, step := range steps {
		owners[key] = repeating(key, step)
	}
	reader := repeating("Get", func(o *fencedb.Owner) { o.Get(ctx, "name") })

	s.awaits(reader.Context().Done())
	s.says(reader.Err(), "stalled")
	for key, owner := range owners {
		s.equal([]any{key, owner.Transact(ctx, func(*sql.Tx) error { return nil })}, []any{key, nil})
	}
}

package fencedb // Progress, and the end of renewals after a stall.

import (
	"context"
	"math"
	"sync"
	"time"
)

// WithMaxStall stops renewing a key whose work has made no progress for this long, so that hung
// work loses its key. Owner.Progress says what counts as progress. The limit must be at least the
// lease, or a short outage would count as a stall. With a limit, Session.Lead runs its work on
// another goroutine, and returns if the work is stuck.
//
// By default, and with 0, the key is kept, and a warning is logged if the work of a leader, a
// shard or a job without WithMaxHold shows no progress for ten leases. math.MaxInt64 keeps the key
// without that warning.
func WithMaxStall(stall time.Duration) SessionOption {
	return func(s *Session) { s.maxStall = stall }
}

func (s *Session) limitsStalls() bool { return s.maxStall != 0 && s.maxStall != math.MaxInt64 }

var errStalled = failure(ErrRefused, "the work has stalled for longer than WithMaxStall allows")

// stallClock measures for how long the work of a leased key has shown no progress.
type stallClock struct {
	mu    sync.Mutex
	last  instant
	holds int // while there is one, such as a wait or having no work, time is progress
}

// restart also changes the number of holds.
func (c *stallClock) restart(holds int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last, c.holds = now(), c.holds+holds
}

// hold counts the time until its result is called as progress.
func (c *stallClock) hold() (end func()) {
	c.restart(1)
	return func() { c.restart(-1) }
}

func (c *stallClock) gap() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.holds > 0 {
		return 0
	}
	return c.last.elapsed()
}

// Progress tells WithMaxStall that the work goes on. It sends nothing, and does not undo a stall.
//
// An assertion, the commit of Transact, an Append and the time in Sleep are progress too. Other
// statements are not, and neither is a wait for a context. Progress on a key from Shard.Open counts
// for its shard.
func (o *Owner) Progress() { o.clock.restart(0) }

// Sleep pauses the work, and that time counts as progress. It ends early with the error of
// Owner.Err if the key is lost. It also ends early with the error of ctx, as happens when a shard
// is to stop.
func (o *Owner) Sleep(ctx context.Context, duration time.Duration) error {
	defer o.clock.hold()()
	owned, cancel := until(ctx, o.ctx.Done())
	defer cancel()
	sleep(owned, duration)
	if loss := o.Err(); loss != nil {
		return loss
	}
	return ctx.Err()
}

// hasStalled is called when a renewal is due.
func (o *Owner) hasStalled() bool {
	s, gap := o.name.session, o.clock.gap()
	if s.maxStall != 0 && gap >= s.maxStall && !o.stalled.Swap(true) {
		s.log(o.about(warning("stalled")), "fencedb: %s stops renewing %v, whose work has stalled"+
			" for %v", s.label, o, gap.Round(time.Millisecond))
	} else if s.maxStall == 0 && gap >= s.warnAfter &&
		(o.working.Load() || o.job != nil && o.maxHold == 0) {
		s.warnAfter = 2 * gap
		s.log(o.about(warning("no-progress")), "fencedb: %s keeps %v, whose work has shown no"+
			" progress for %v; WithMaxStall would give it up", s.label, o, gap.Round(time.Millisecond))
	}
	return o.stalled.Load()
}

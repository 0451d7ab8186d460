package fencedb

import (
	"context"
	"time"
)

var errStopped = failure(nil, "the shard's stop has cancelled a statement;"+
	" pass it the owner's Context(), which lasts while the shard drains")

// pastStop returns a context that ends as ctx does, except by the stop of the owner's shard. After
// the stop, a cancellation cannot be told from it, so only the deadline is left.
func (o *Owner) pastStop(ctx context.Context) (context.Context, context.CancelFunc) {
	sh := o.shard
	if sh == nil || ctx.Value(sh) == nil || ctx.Err() != nil && sh.stopping.Err() == nil {
		return ctx, func() {}
	}
	lasting, cancel := context.WithCancel(detached{ctx})
	go func() {
		select {
		case <-ctx.Done():
			if ctx.Err() == context.Canceled && sh.stopping.Err() == nil {
				cancel()
			}
		case <-lasting.Done():
		}
	}()
	deadline, limited := ctx.Deadline()
	if inherited, _ := sh.stopping.Deadline(); !limited || deadline.Equal(inherited) {
		return lasting, cancel // the deadline of Join's context is a stop too
	}
	timed, stopTimer := context.WithDeadline(lasting, deadline)
	return timed, func() { stopTimer(); cancel() }
}

// inTurn is pastStop for a write. It also waits for one of the fleet's turns, which is free again
// when the context or the ownership ends. A write under the resulting context shares that turn,
// or it could wait for itself.
func (o *Owner) inTurn(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := o.pastStop(ctx)
	if o.shard == nil || ctx.Value(o.shard.fleet) != nil {
		return ctx, cancel
	}
	f := o.shard.fleet
	turn, free := until(ctx, o.calls.Done())
	select {
	case f.turns <- struct{}{}:
		f.occupy(turn, o)
	default:
		f.awaitTurn(turn, o)
	}
	return context.WithValue(ctx, f, true), func() { free(); cancel() }
}

// awaitTurn counts as progress, because it is another shard that is slow.
func (f *Fleet) awaitTurn(turn context.Context, o *Owner) {
	defer o.clock.excuse()()
	f.waiting.Add(1)
	slow := time.AfterFunc(5*time.Second, func() {
		if !f.toldOfWait.Swap(true) {
			f.session.log("fencedb: %v is waiting for a connection, because the fleet's"+
				" transactions share %d%s", o, cap(f.turns), f.uses())
		}
	})
	select {
	case f.turns <- struct{}{}:
		f.occupy(turn, o)
	case <-turn.Done(): // the write reports why
	}
	if slow.Stop(); f.waiting.Add(-1) == 0 {
		f.toldOfWait.Store(false)
	}
}

// occupy frees a turn that was taken when its context ends.
func (f *Fleet) occupy(turn context.Context, o *Owner) {
	f.writing.Store(turn, o)
	go func() {
		<-turn.Done()
		f.writing.Delete(turn)
		<-f.turns
	}()
}

// uses describes a few of the writes that have a turn.
func (f *Fleet) uses() (text string) {
	left := 4
	f.writing.Range(func(turn, owner any) bool {
		text += "; " + owner.(*Owner).use(turn.(context.Context))
		left--
		return left > 0
	})
	return text
}

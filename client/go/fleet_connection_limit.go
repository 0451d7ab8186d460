package fencedb // How many writes of a fleet run at once.

import (
	"context"
	"time"
)

func (s *Session) writesAtOnce() int {
	limit := s.db.Stats().MaxOpenConnections
	if s.sqlite || limit == 2 { // SQLite's lock has no queue, and would starve the renewals
		return 1
	} else if limit > 2 {
		return limit - 2
	}
	return 2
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
	defer o.clock.hold()()
	f.waiting.Add(1)
	slow := time.AfterFunc(5*time.Second, func() {
		if !f.toldOfWait.Swap(true) {
			f.session.log(o.about(warning("waiting-for-connection")), "fencedb: %v is waiting for a"+
				" connection, because the fleet's transactions share %d%s", o, cap(f.turns), f.uses())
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
	context.AfterFunc(turn, func() {
		f.writing.Delete(turn)
		<-f.turns
	})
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

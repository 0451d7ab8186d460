package fencedb // Joining a fleet, the member key, and leaving.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// readFirst is the first poll. It also finds out whether the database can have a fleet, and how
// many writes it takes at once.
func (f *Fleet) readFirst(ctx context.Context) (roster, error) {
	if err := f.check(ctx); err != nil {
		return roster{}, err
	} else if err := f.session.refuseCitus(ctx); err != nil {
		return roster{}, err
	}
	f.turns = make(chan struct{}, f.session.writesAtOnce())
	return f.read(ctx, everyKey)
}

func (s *Session) refuseCitus(ctx context.Context) error {
	if s.sqlite {
		return nil
	}
	distributed, err := ask[bool](ctx, s, nil, s.onPrimary(isDistributed))
	if distributed {
		return failure(ErrSetup, "Citus distributes this database; use shard spaces, not a fleet")
	}
	return err
}

// run takes the result of readFirst.
func (f *Fleet) run(first roster, err error) {
	for f.ctx.Err() == nil && err != nil && f.session.outlasts(err, false) {
		if f.session.failed(f, err); sleep(f.ctx, f.interval/2) {
			first, err = f.readFirst(f.ctx)
		}
	}
	b := newBalancer(f) // the warmup begins
	f.err = b.run(first, err)
	f.session.withdraw(f)
	f.leave()
	if b.member != nil { // first, or the others would leave its shards to it
		f.releaseKey(b.member)
	}
	close(f.resigned)
	if f.running.Wait(); f.err == nil {
		f.mu.Lock() // work may outlast its drain
		f.err = f.unfit
		f.mu.Unlock()
	}
	f.session.mu.Lock()
	delete(f.session.fleets, f)
	f.session.mu.Unlock()
	close(f.left)
}

// enter takes a member key, if it can the former one, which need not wait after a failover. There
// are few slots, because expired keys are never purged.
func (b *balancer) enter(poll roster) (err error) {
	if b.member != nil {
		b.releaseKey(b.member)
	}
	b.quota, b.ranked = 0, false
	if b.memberKey != "" {
		if b.member, err = b.try(b.memberKey, nil); b.member != nil || err != nil {
			return err
		}
	}
	used := map[string]bool{}
	for _, one := range poll.members {
		used[one.key] = true
	}
	for {
		key := fmt.Sprintf("member/%d/%d", b.shards, rand.IntN(2*len(poll.members)+16))
		if !used[key] {
			if b.member, err = b.try(key, nil); b.member != nil {
				b.memberKey = key
			}
			return err
		}
	}
}

// releaseKey releases a key apart from any transaction of the application. After five seconds it
// leaves that to the background, so that a silent server cannot keep the process from exiting.
func (f *Fleet) releaseKey(key *Owner) {
	_, err := bounded(context.Background(), f.session, 5*time.Second, nil,
		func(context.Context) (any, error) { return nil, key.release(false) })
	f.silent.Store(err != nil)
}

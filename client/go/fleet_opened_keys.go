package fencedb // The keys that a shard opens.

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"time"
)

// opening is a key that a shard has opened, or is opening.
type opening struct {
	done  chan struct{}
	owner *Owner // nil if that has failed
}

// Open takes a key of this shard, such as an actor's, in another namespace than the fleet's.
// Further calls return the same owner, until the key is released or refused. The key has no lease,
// and its ownership ends with the shard's. If the key is refused, the member keeps the shard.
//
// The error is ErrRefused if the shard is lost, ErrContended if the key stays leased,
// ErrConnectionLost, or that of ctx. A key of another shard is an error too.
func (sh *Shard) Open(ctx context.Context, namespace, key string) (*Owner, error) {
	r, err := sh.name.session.request(context.Background(), namespace, key, nil)
	if err != nil {
		return nil, err
	} else if namespace == sh.name.namespace {
		return nil, failure(nil, "the namespace %s is for the fleet only", quoted(namespace))
	} else if number, err := ShardOf(key, sh.fleet.shards); err != nil {
		return nil, err
	} else if number != sh.number {
		return nil, failure(nil, "%v belongs to shard %d, not %d", r.name, number, sh.number)
	}
	ctx, cancel := sh.pastStop(ctx)
	defer cancel()
	for sh.Err() == nil {
		mine := &opening{done: make(chan struct{})}
		sh.openedMu.Lock()
		other := sh.opened[r.name]
		if other == nil && sh.opened != nil {
			sh.opened[r.name] = mine
		}
		sh.openedMu.Unlock()
		if other == nil {
			defer close(mine.done)
			if mine.owner, err = sh.open(ctx, r); err != nil {
				sh.forget(r.name)
			}
			return mine.owner, err
		}
		if !await(ctx, other.done) {
			return nil, ctx.Err()
		} else if other.owner != nil && other.owner.Err() == nil {
			return other.owner, nil
		}
	}
	return nil, sh.Err()
}

func (sh *Shard) forget(key name) {
	sh.openedMu.Lock()
	defer sh.openedMu.Unlock()
	delete(sh.opened, key)
}

// open tries again while a former owner, which is about to be evicted, is in the way.
func (sh *Shard) open(outer context.Context, r request) (*Owner, error) {
	s := sh.name.session
	outer, done := sh.inTurn(outer)
	defer done()
	ctx, cancel := until(outer, sh.calls.Done())
	defer cancel()
	acquire := func(ctx context.Context) (standing, error) { return sh.acquire(ctx, r.name) }
	for began, pause := now(), time.Duration(0); ; {
		found, err := repeated(ctx, s, s.deadline, nil, acquire)
		if err == nil {
			r.shard, r.parent = sh, sh.Owner
			return newOwner(sh.ctx, sh.calls, r, found, instant{}), nil
		}
		transient := errors.Is(err, ErrContended) || isTransient(err) && !isBroken(err)
		if pause = connectPause(pause); !transient || began.elapsed() > s.deadline {
			return nil, sh.explained(outer, s.withGrantAdvice(err, r.namespace))
		} else if !sleep(ctx, pause) {
			return nil, sh.explained(outer, ctx.Err())
		}
	}
}

// acquire asserts the shard in the same transaction, so that no former owner can take the key.
func (sh *Shard) acquire(ctx context.Context, key name) (found standing, err error) {
	s, options := key.session, &sql.TxOptions{}
	if !s.sqlite {
		options.Isolation = sql.LevelReadCommitted
	}
	s.letRenewalFirst()
	tx, err := s.begin(ctx, s.db, options)
	if err != nil {
		return found, err
	}
	defer tx.Rollback()
	if _, err = value[any](ctx, s, tx, assert, sh.with()...); err != nil {
		return found, err
	}
	sh.Progress()
	text, err := value[[]byte](ctx, s, tx, "SELECT fence.fence_acquire($1, $2, 0)",
		key.namespace, key.key)
	if err == nil {
		err = json.Unmarshal(text, &found)
	}
	if err == nil {
		err = tx.Commit()
	}
	return found, err
}

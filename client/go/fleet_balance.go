package fencedb // A member's quota, and the two polls that must agree.

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sort"
	"strconv"
	"sync/atomic"
	"time"
)

// Conditions for space.read. The digits of a shard's key sort before the members.
const (
	everyKey   = "key IS NOT NULL"
	memberKeys = "key >= 'member'"
	shardKeys  = "key < 'member'"
)

// balancer polls a fleet's members, and takes or stops shards until it holds its quota. Only one
// goroutine uses it.
type balancer struct {
	*Fleet
	began    instant
	warm     bool
	previous roster // the last poll of the warmup
	member   *Owner
	quota    int  // at the last poll
	ranked   bool // that poll showed this member; otherwise the quota is 0, and stops no shard

	started   atomic.Bool    // see request
	memberKey string         // the last one that it has held
	latest    map[int]*Shard // its last ownership of each number
	restored  int64          // how often the route had been at the last poll
	server    string         // that answered the last poll
}

func newBalancer(f *Fleet) *balancer {
	return &balancer{Fleet: f, began: now(), latest: map[int]*Shard{}}
}

// untilNext returns the time until the poll after this one is due.
func (b *balancer) untilNext(poll roster) time.Duration {
	interval := b.interval
	if !b.warm { // it must fill a gap before the others have seen that twice
		interval /= 2
	}
	return interval - poll.at.elapsed()
}

// run returns nil when the member is to leave, or an error that it does not outlast.
func (b *balancer) run(poll roster, err error) error {
	for {
		if err == nil {
			b.silent.Store(false)
			b.noticeReconnect(poll)
			err = b.follow(poll)
		}
		if b.ctx.Err() != nil {
			return nil
		} else if err == nil {
			b.session.succeeded(b.Fleet)
		} else if !b.session.outlasts(err, b.started.Load()) {
			return givingUp(err)
		} else {
			b.session.failed(b.Fleet, err)
		}
		if !sleep(b.ctx, b.untilNext(poll)) {
			return nil
		} else if b.warm {
			poll, err = b.read(b.ctx, memberKeys)
		} else {
			poll, err = b.read(b.ctx, everyKey)
		}
	}
}

// noticeReconnect renews at once after what may have been a failover, so that idle shards hear of
// it. A driver or a pooler can reconnect without an error, and then only the poll's answer tells.
func (b *balancer) noticeReconnect(poll roster) {
	restored := b.session.route.restored.Load()
	if b.memberKey != "" && (restored != b.restored || poll.server != b.server) {
		b.session.hurry()
	}
	b.restored, b.server = restored, poll.server
}

func (b *balancer) follow(poll roster) error {
	if !b.warm {
		b.warm = b.began.elapsed() >= b.warmup || len(poll.labels) == 0
		for _, one := range b.previous.members {
			b.warm = b.warm || !slices.Contains(poll.members, one)
		}
		if b.previous = poll; !b.warm {
			return nil
		}
	}
	rank := -1
	if b.member != nil && b.member.Err() == nil {
		rank = slices.Index(poll.members, member{b.member.name.key, b.member.epoch})
	}
	if rank < 0 {
		return b.enter(poll)
	}
	// Two polls must agree, so that a member which is being replaced moves no other shards.
	quota := (b.shards - rank + len(poll.members) - 1) / len(poll.members)
	least, most, ranked := min(b.quota, quota), max(b.quota, quota), b.ranked
	b.quota, b.ranked = quota, true
	shards := b.active()
	if wanted := least - len(shards) - b.returning(); wanted > 0 {
		return b.take(wanted, poll)
	} else if len(shards) > most && ranked {
		sort.Slice(shards, func(i, j int) bool {
			return shards[i].began.awake.Before(shards[j].began.awake)
		})
		for _, newest := range shards[most:] {
			newest.stop(nil)
		}
	}
	return nil
}

// isFormer tells whether the member has lost this shard or its work has failed.
func (b *balancer) isFormer(number int) bool {
	shard := b.latest[number]
	return shard != nil && (shard.failed.Load() || shard.isLost())
}

// returning counts the former shards whose release is pending. They keep their places in the quota,
// or members would swap shards after an outage.
func (b *balancer) returning() (count int) {
	for number, shard := range b.latest {
		if b.isFormer(number) && !isClosed(shard.answered) {
			count++
		}
	}
	return count
}

// try returns neither an owner nor an error if the key is taken.
func (b *balancer) try(key string, shard *Shard) (*Owner, error) {
	owner, err := b.session.campaign(b.ctx, request{name: name{b.session, b.namespace, key},
		shard: shard, resumes: true, idle: true, started: &b.started})
	if errors.Is(err, ErrContended) && !isLocked(err) {
		return nil, nil
	}
	return owner, err
}

// take campaigns for free shards, the former ones first, until it has gained so many, or the next
// poll is due.
func (b *balancer) take(wanted int, poll roster) error {
	taken, err := b.read(b.ctx, shardKeys)
	if err != nil {
		return err
	}
	numbers := rand.Perm(b.shards)
	sort.SliceStable(numbers, func(i, j int) bool {
		return b.isFormer(numbers[i]) && !b.isFormer(numbers[j])
	})
	for _, number := range numbers {
		b.mu.Lock()
		barred := b.held[number] != nil || time.Now().Before(b.failing[number].until)
		b.mu.Unlock()
		if _, leased := taken.labels[number]; leased || barred {
			continue
		}
		shard := &Shard{fleet: b.Fleet, number: number, opened: map[name]*opening{}}
		if shard.Owner, err = b.try(strconv.Itoa(number), shard); shard.Owner != nil {
			b.latest[number] = shard
			shard.start()
			wanted--
		}
		if err != nil || wanted == 0 || b.untilNext(poll) <= 0 {
			break
		}
	}
	return err
}

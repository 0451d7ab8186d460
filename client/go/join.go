package fencedb

import (
	"context"
	"sort"
	"sync"
	"sync/atomic"
	"time"
)

// Fleet is this process as one member of a fleet. It is safe for concurrent use.
type Fleet struct {
	space
	work          ShardWork
	drain, warmup time.Duration
	turns         chan struct{} // one element for each write under way
	writing       sync.Map      // the *Owner of each of those writes, by its context
	waiting       atomic.Int32  // for a turn
	toldOfWait    atomic.Bool   // since that was 0

	ctx      context.Context // ends when the member begins to leave
	leave    context.CancelFunc
	resigned chan struct{} // closed after the release of the member key
	left     chan struct{} // closed after that of every shard, when err is set
	err      error

	releasing sync.Mutex  // one release at a time, or each would open a connection
	silent    atomic.Bool // a release has failed since the last answer

	mu      sync.Mutex
	held    map[int]*Shard      // also those that are stopping
	works   map[*Shard]struct{} // whose work runs, even long after the drain
	stuck   error               // see leaveIfStuck
	failing map[int]setback
	running sync.WaitGroup // counts held
}

// setback keeps a shard whose work fails again and again from being taken at every poll.
type setback struct {
	intervals time.Duration // of the pause, which doubles with each failure in a row
	until     time.Time
}

// interval is the time between two polls.
func (f *Fleet) interval() time.Duration { return shorter(f.session.lease/10, time.Second) }

// JoinOption configures Join.
type JoinOption func(*Fleet)

// WithDrain sets how long a stopping shard waits for its work and admissions before it is
// released. The default is 10 s.
func WithDrain(drain time.Duration) JoinOption { return func(f *Fleet) { f.drain = drain } }

// WithWarmup sets how long a new process takes no shard. The wait ends early if a member leaves, or
// if no shard is taken. The default is 10 s.
func WithWarmup(warmup time.Duration) JoinOption { return func(f *Fleet) { f.warmup = warmup } }

// Join makes this process a member of a fleet: the processes that divide a namespace's shards among
// themselves. There are 1 to 4,096 shards, and the namespace must be used for nothing else. Join
// returns after one read, and balances in the background. work runs on a goroutine for each shard
// that the member gains, and may be nil. The member drains and leaves when ctx ends, so pass a
// context from signal.NotifyContext, and call Fleet.Wait before the program exits.
//
// The Transact, Append and Open calls of the member's shards share two connections, or one on
// SQLite. On PostgreSQL, if SetMaxOpenConns was called before Join, they share all connections but
// two, which are left for renewals and polls.
//
// If the database is unreachable, Join logs that, and returns a fleet without shards that keeps
// trying. To start during an outage, the session also needs WithLazyConnect.
//
// The error is ErrSetup if the fleet has another number of shards, the database has Fence 0.2, or
// Citus distributes the database. It is the driver's error for a refused login. If one of these
// occurs after Join has returned, Fleet.Wait returns it. The error can also be that of ctx.
func (s *Session) Join(ctx context.Context, namespace string, shards int, work ShardWork,
	options ...JoinOption) (*Fleet, error) {
	f := &Fleet{space: space{s, namespace, shards}, work: work, drain: 10 * time.Second,
		warmup: 10 * time.Second, resigned: make(chan struct{}), left: make(chan struct{}),
		held: map[int]*Shard{}, works: map[*Shard]struct{}{}, failing: map[int]setback{}}
	for _, option := range options {
		option(f)
	}
	if f.drain < 0 || f.warmup < 0 {
		return nil, failure(nil, "WithDrain and WithWarmup cannot be negative")
	}
	first, err := f.readFirst(ctx)
	if isPassing(err) {
		s.warn("could not join the fleet "+quoted(namespace), err)
	} else if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fleets == nil {
		return nil, errClosed
	}
	s.fleets[f] = struct{}{}
	f.ctx, f.leave = context.WithCancel(ctx)
	go f.run(first, err)
	return f, nil
}

// readFirst is the first poll. It also finds out whether the database can have a fleet, and how
// many writes it takes at once.
func (f *Fleet) readFirst(ctx context.Context) (census, error) {
	if err := f.check(ctx); err != nil {
		return census{}, err
	} else if err := f.session.refuseCitus(ctx); err != nil {
		return census{}, err
	}
	f.turns = make(chan struct{}, f.session.writesAtOnce())
	return f.read(ctx, everyKey)
}

func (s *Session) writesAtOnce() int {
	limit := s.db.Stats().MaxOpenConnections
	if s.sqlite || limit == 2 { // SQLite's lock has no queue, and would starve the renewals
		return 1
	} else if limit > 2 {
		return limit - 2
	}
	return 2
}

func (s *Session) refuseCitus(ctx context.Context) error {
	if s.sqlite {
		return nil
	}
	distributed, err := ask[bool](ctx, s, nil, s.onPrimary("SELECT count(*) > 0 FROM pg_class"+
		" WHERE relname = 'distributed' AND relnamespace = to_regnamespace('fence_internal')"))
	if distributed {
		return failure(ErrSetup, "Citus distributes this database; use shard spaces, not a fleet")
	}
	return err
}

// run takes the result of readFirst.
func (f *Fleet) run(first census, err error) {
	for isPassing(err) && sleep(f.ctx, f.interval()/2) {
		first, err = f.readFirst(f.ctx)
	}
	b := newBalancer(f) // the warmup begins
	f.err = b.run(first, err)
	f.leave()
	if b.member != nil { // first, or the others would leave its shards to it
		f.handOn(b.member)
	}
	close(f.resigned)
	if f.running.Wait(); f.err == nil {
		f.err = f.stuck
	}
	f.session.mu.Lock()
	delete(f.session.fleets, f)
	f.session.mu.Unlock()
	close(f.left)
}

// leaveIfStuck is for a shard that was lost by a stall. The quotas give it back to this member
// again and again, so one in which hung work piles up must leave.
func (f *Fleet) leaveIfStuck(stalled *Shard) {
	const why = "the work of %v has stalled while its earlier work still runs, so %s leaves the" +
		" fleet; restart the process"
	stuck := false
	f.mu.Lock()
	for other := range f.works {
		if other.number == stalled.number && other != stalled && f.ctx.Err() == nil {
			stuck, f.stuck = true, failure(ErrRefused, why, stalled, f.session.label)
			f.leave()
		}
	}
	f.mu.Unlock()
	if stuck {
		f.session.log("fencedb: "+why, stalled, f.session.label)
	}
}

// handOn releases a key apart from any transaction of the application. After five seconds it
// leaves that to the background, so that a silent server cannot keep the process from exiting.
func (f *Fleet) handOn(key *Owner) {
	_, err := bounded(context.Background(), f.session, 5*time.Second, nil,
		func(context.Context) (any, error) { return nil, key.release(false) })
	if f.silent.Store(err != nil); err != nil {
		f.session.warn("could not release "+key.String(), err)
	}
}

// release hands on a shard that has ended.
func (f *Fleet) release(shard *Shard) {
	if f.ctx.Err() != nil {
		<-f.resigned
	}
	f.releasing.Lock()
	defer f.releasing.Unlock()
	if f.silent.Load() {
		go shard.release(false)
	} else {
		f.handOn(shard.Owner)
	}
}

// Wait returns when the member has left. It returns nil after Leave, the end of Join's context or
// Session.Close. Otherwise it returns the error that made the member leave, such as ErrSetup. A
// transient error, such as a broken connection, never makes a member leave.
//
// The error is ErrRefused if a shard has stalled while its earlier work still runs. Exit then, so
// that a supervisor restarts the process.
func (f *Fleet) Wait() error {
	<-f.left
	return f.err
}

// Leave stops every shard, and then waits and returns as Fleet.Wait does. Do not call it from a
// shard's work or an admission, where it would wait for the whole drain. Cancel Join's context
// there.
func (f *Fleet) Leave() error {
	f.leave()
	return f.Wait()
}

// active returns the shards that are not stopping.
func (f *Fleet) active() (shards []*Shard) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, shard := range f.held {
		if shard.stopping.Err() == nil {
			shards = append(shards, shard)
		}
	}
	return shards
}

// Shards returns the sorted numbers of the shards that the member holds and is not stopping.
func (f *Fleet) Shards() (numbers []int) {
	for _, shard := range f.active() {
		if shard.Err() == nil {
			numbers = append(numbers, shard.number)
		}
	}
	sort.Ints(numbers)
	return numbers
}

// Admit calls serve with the key's shard, unless this member does not hold that shard or is
// stopping it. It returns whether it called serve, and sends nothing. The shard's drain waits for
// serve. The error is that of ShardOf or of serve.
func (f *Fleet) Admit(key string, serve func(*Shard) error) (bool, error) {
	number, err := ShardOf(key, f.shards)
	if err != nil {
		return false, err
	}
	f.mu.Lock()
	shard := f.held[number]
	admitted := shard != nil && shard.stopping.Err() == nil
	if admitted {
		shard.enter()
		defer shard.exit()
	}
	f.mu.Unlock()
	if !admitted || shard.Err() != nil {
		return false, nil
	}
	return true, serve(shard)
}

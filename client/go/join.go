package fencedb // The public Fleet and Shard.

import (
	"context"
	"database/sql"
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
	interval      time.Duration // between two polls
	turns         chan struct{} // one element for each write under way
	writing       sync.Map      // the *Owner of each of those writes, by its context
	waiting       atomic.Int32  // for a turn
	toldOfWait    atomic.Bool   // since that was 0

	ctx      context.Context // ends when the member begins to leave
	leave    context.CancelFunc
	resigned chan struct{} // closed after the release of the member key
	left     chan struct{} // closed after that of every shard, when err is set
	err      error

	releasing sync.Mutex  // one release at a time, so that each sees silent
	silent    atomic.Bool // a release has failed since the last answer

	mu      sync.Mutex
	held    map[int]*Shard      // also those that are stopping
	works   map[*Shard]struct{} // whose work runs, even long after the drain
	unfit   error               // why it leaves, if its work is stuck or locked out
	failing map[int]workPause
	running sync.WaitGroup // counts held
}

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
// The error is ErrSetup if the fleet has another number of shards, or Citus distributes the
// database. It is the driver's error if the session's first login is refused. If one of these
// occurs after Join has returned, Fleet.Wait returns it. The error can also be that of ctx.
func (s *Session) Join(ctx context.Context, namespace string, shards int, work ShardWork,
	options ...JoinOption) (*Fleet, error) {
	f := &Fleet{space: space{s, namespace, shards}, work: work, interval: fleetInterval(s.lease),
		drain: 10 * time.Second, warmup: 10 * time.Second,
		resigned: make(chan struct{}), left: make(chan struct{}),
		held: map[int]*Shard{}, works: map[*Shard]struct{}{}, failing: map[int]workPause{}}
	for _, option := range options {
		option(f)
	}
	if f.drain < 0 || f.warmup < 0 {
		return nil, failure(nil, "WithDrain and WithWarmup cannot be negative")
	}
	first, err := f.readFirst(ctx)
	if err != nil && !s.outlasts(err, false) {
		return nil, givingUp(err)
	} else if err != nil {
		s.failed(f, err)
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

// Wait returns when the member has left. It returns nil after Leave, the end of Join's context or
// Session.Close. Otherwise it returns the error that made the member leave, such as ErrSetup. Once
// one of its campaigns was answered, only another number of shards makes it leave, or logins that
// are refused for ten leases.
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

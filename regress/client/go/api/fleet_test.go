package api

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"fencedb"
)

const never = time.Hour

var schema = map[bool]string{false: "fence."}[sqlite]

// eventually fails unless the condition comes to hold.
func (s scene) eventually(condition func() bool) {
	for end := time.Now().Add(time.Minute); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			s.Helper()
			s.Fatal("it did not come to pass")
		}
	}
}

// member is a fleet in a namespace of its own, with one shard whose work waits for finish.
type member struct {
	scene
	*fencedb.Fleet
	finish func()
	work   context.Context // of shard
	shard  *fencedb.Shard
}

func (s scene) alone(ctx context.Context) member {
	m, gained, finished := member{scene: s}, make(chan struct{}), make(chan struct{})
	var once sync.Once
	m.finish = func() { once.Do(func() { close(finished) }) }
	s.Cleanup(m.finish)
	fleet, err := s.Join(ctx, s.key, 1, func(ctx context.Context, shard *fencedb.Shard) error {
		m.work, m.shard = ctx, shard
		close(gained)
		<-finished
		return nil
	}, fencedb.WithDrain(never))
	s.is(err, nil)
	s.awaits(gained)
	m.Fleet = fleet
	return m
}

// brisk polls more often than the default, and still outlasts a stall of the machine.
var brisk = fencedb.WithLease(4 * time.Second)

func (s scene) leases() (count int) {
	s.is(s.db.QueryRow("SELECT count(*) FROM "+schema+"fence_leases WHERE namespace = $1",
		s.key).Scan(&count), nil)
	return count
}

func selectOne(ctx context.Context, tx *sql.Tx) error {
	return tx.QueryRowContext(ctx, "SELECT 1").Scan(new(int))
}

func TestShardOfHasTheVectors(t *testing.T) {
	s := scene{T: t}
	var vectors struct {
		Shards []struct {
			Key           string
			Shards, Shard int
		}
	}
	text, err := os.ReadFile(os.Getenv("RING_HASH"))
	s.is(err, nil)
	s.is(json.Unmarshal(text, &vectors), nil)
	s.equal(len(vectors.Shards) > 100, true)
	for _, vector := range vectors.Shards {
		number, err := fencedb.ShardOf(vector.Key, vector.Shards)
		s.equal([]any{number, err}, []any{vector.Shard, nil})
	}
	for _, key := range []string{"", "a\x00", "\xff", strings.Repeat("x", 1025)} {
		_, err = fencedb.ShardOf(key, 4)
		s.says(err, "a key must be")
	}
	_, err = fencedb.ShardOf("k", 0)
	s.says(err, "must be positive")
}

func TestFleetRejectsBadArgumentsBeforeItConnects(t *testing.T) {
	s := open(t, fencedb.WithLazyConnect())
	for _, shards := range []int{-1, 0, 4097} {
		_, err := s.Join(ctx, s.key, shards, nil)
		s.says(err, "1 to 4,096")
	}
	for _, option := range []fencedb.JoinOption{fencedb.WithDrain(-1), fencedb.WithWarmup(-1)} {
		_, err := s.Join(ctx, s.key, 1, nil, option)
		s.says(err, "negative")
	}
	_, err := s.Join(ctx, "\xff", 1, nil)
	s.says(err, "UTF-8")
	_, err = s.Locate(ctx, s.key, 4097, "k")
	s.says(err, "1 to 4,096")
	s.equal(s.db.Stats().OpenConnections, 0)
}

func TestFleetWritesWithTheWorksContextWhileItDrains(t *testing.T) {
	t.Parallel()
	signalled, signal := context.WithCancel(ctx)
	defer signal()
	m := open(t).alone(signalled)
	limited, cancel := context.WithTimeout(m.work, never)
	defer cancel()
	cancelled, cancel := context.WithCancel(m.work)
	cancel()
	m.is(m.shard.Transact(cancelled, selectOne), context.Canceled)

	m.is(m.shard.Transact(m.work, func(ctx context.Context, tx *sql.Tx) error {
		signal()
		m.is(m.work.Err(), context.Canceled)
		return selectOne(ctx, tx)
	}), nil)
	m.is(m.shard.Transact(limited, func(ctx context.Context, tx *sql.Tx) error {
		_, hasDeadline := ctx.Deadline()
		m.equal(hasDeadline, true)
		return selectOne(ctx, tx)
	}), nil)
	actor, err := m.shard.Open(m.work, "actors", m.key)
	m.is(err, nil)
	for _, owner := range []*fencedb.Owner{m.shard.Owner, actor} {
		_, err = owner.Append(m.work, nil)
		m.is(err, nil)
		m.is(owner.Read(m.work, 0, func(fencedb.Entry) error { return os.ErrExist }), os.ErrExist)
		tx, err := m.db.BeginTx(owner.Context(), nil)
		m.is(err, nil)
		m.equal([]any{owner.Assert(m.work, tx), tx.Commit()}, []any{nil, nil})
	}
	m.says(actor.Transact(m.work, func(tx *sql.Tx) error { return selectOne(m.work, tx) }),
		"pass it the owner's Context()")
	expired, cancel := context.WithTimeout(m.work, 0)
	defer cancel()
	m.is(m.shard.Transact(expired, selectOne), context.DeadlineExceeded)
	m.is(m.shard.Transact(signalled, selectOne), context.Canceled) // not the work's

	m.finish()
	m.is(m.Wait(), nil)
	m.is(m.shard.Transact(m.work, selectOne), fencedb.ErrRefused)
	m.is(actor.Context().Err(), context.Canceled)
	m.is(context.Cause(actor.Context()), fencedb.ErrRefused)
}

func TestFleetTakesTheDeadlineOfItsContextForAStop(t *testing.T) {
	t.Parallel()
	distant, cancel := context.WithTimeout(ctx, never)
	defer cancel()
	m := open(t).alone(distant)
	m.is(m.shard.Transact(m.work, func(ctx context.Context, _ *sql.Tx) error {
		_, hasDeadline := ctx.Deadline()
		m.equal(hasDeadline, false)
		return nil
	}), nil)
}

func TestFleetReleasesApartFromAnAssertedTransaction(t *testing.T) {
	if t.Parallel(); sqlite {
		t.Skip("an open transaction keeps every release out")
	}
	m := open(t).alone(ctx)
	tx := m.begin()
	defer tx.Rollback()
	m.is(m.shard.Assert(ctx, tx), nil)

	m.finish()
	m.is(m.Leave(), nil)
	m.eventually(func() bool { return m.leases() == 0 })
	m.is(fencedb.FromDriver(tx.Commit()), fencedb.ErrRefused)
}

func TestFleetLogsAPanicButNoStop(t *testing.T) {
	t.Parallel()
	var failures atomic.Int32
	s := open(t, brisk, fencedb.WithLogger(func(format string, values ...any) {
		if line := fmt.Sprintf(format, values...); strings.Contains(line, "failed: ") {
			failures.Add(1)
			if !strings.HasSuffix(line, "failed: thrown (writer)") {
				t.Error(line)
			}
		}
	}))
	again := make(chan struct{})
	fleet, err := s.Join(ctx, s.key, 1, func(ctx context.Context, shard *fencedb.Shard) error {
		if shard.Epoch() == 1 {
			panic("thrown " + shard.Writer())
		}
		close(again)
		<-ctx.Done()
		return fmt.Errorf("wrapped: %w", ctx.Err())
	}, fencedb.WithDrain(never))
	s.is(err, nil)
	s.awaits(again)
	s.equal([]any{fleet.Leave(), failures.Load()}, []any{nil, 1})
}

func TestFleetForgetsAReleasedKey(t *testing.T) {
	t.Parallel()
	m := open(t).alone(ctx)
	_, err := m.shard.Open(ctx, m.key, "k")
	m.says(err, "for the fleet only")
	actor, err := m.shard.Open(ctx, "actors", m.key)
	m.is(err, nil)
	opened := reflect.ValueOf(m.shard).Elem().FieldByName("opened")
	m.equal([]any{opened.Len(), actor.Release(), opened.Len()}, []any{1, nil, 0})
}

func TestFleetDrainsAtCloseAndLeavesNoGoroutine(t *testing.T) {
	m := open(t, brisk).alone(ctx)
	m.is(m.shard.Transact(m.work, selectOne), nil)
	closed := make(chan error)
	go func() { closed <- m.Close() }()
	m.awaits(m.work.Done())
	admitted, err := m.Admit("k", nil)
	m.equal([]any{admitted, err, m.Shards()}, []any{false, nil, []int{}})
	m.is(m.shard.Transact(m.work, selectOne), nil)

	m.finish()
	m.equal([]any{<-closed, m.Wait(), m.leases()}, []any{nil, nil, 0})
	_, err = m.Join(ctx, m.key, 1, nil)
	m.says(err, "closed")
	stacks := make([]byte, 1<<20)
	m.eventually(func() bool {
		all := string(stacks[:runtime.Stack(stacks, true)])
		return !regexp.MustCompile(`fencedb\.(\(\*(Fleet|Shard)\)|until)|pastStop|inTurn`).MatchString(all)
	})
}

func TestFleetLetsAWriteInsideATransactionShareItsTurn(t *testing.T) {
	if t.Parallel(); sqlite {
		t.Skip("SQLite has one writer")
	}
	s := open(t)
	s.db.SetMaxOpenConns(3)
	m := s.alone(ctx)
	m.is(m.shard.Transact(ctx, func(ctx context.Context, _ *sql.Tx) error {
		_, err := m.shard.Open(ctx, "actors", m.key)
		return err
	}), nil)
}

func TestFleetLeavesAConnectionOfASmallPoolToItsPolls(t *testing.T) {
	if t.Parallel(); sqlite {
		t.Skip("an open transaction keeps every release out")
	}
	s := open(t, brisk)
	s.db.SetMaxOpenConns(4)
	var waiting atomic.Int32
	fleet, err := s.Join(ctx, s.key, 16, func(ctx context.Context, shard *fencedb.Shard) error {
		waiting.Add(1)
		return shard.Transact(ctx, func(ctx context.Context, _ *sql.Tx) error {
			<-ctx.Done()
			return ctx.Err()
		})
	}, fencedb.WithDrain(0))
	s.is(err, nil)
	s.eventually(func() bool { return waiting.Load() >= 16 })
	s.is(fleet.Leave(), nil)
	s.eventually(func() bool { return s.leases() == 0 })
}

// Writers that waited for the file's lock would compete with the renewals.
func TestFleetLetsOneWriteAtATimeReachSQLite(t *testing.T) {
	if t.Parallel(); !sqlite {
		t.Skip("PostgreSQL's locks have a queue")
	}
	m := open(t).alone(ctx)
	ended := make(chan error, 16)
	m.is(m.shard.Transact(ctx, func(context.Context, *sql.Tx) error {
		for i := 0; i < cap(ended); i++ {
			go func() { _, err := m.shard.Append(ctx, nil); ended <- err }()
			go func() { ended <- m.shard.Transact(ctx, selectOne) }()
		}
		for i := 0; i < 10; i++ {
			time.Sleep(10 * time.Millisecond)
			m.equal(m.db.Stats().InUse <= 3, true) // this write, the renewals and a poll
		}
		return nil
	}), nil)
	for i := 0; i < 2*cap(ended); i++ {
		m.is(<-ended, nil)
	}
}

func TestFleetOpensAKeyThatIsStillLeasedForAMoment(t *testing.T) {
	t.Parallel()
	m := open(t).alone(ctx)
	m.is(m.db.QueryRow("SELECT "+schema+"fence_acquire('actors', CAST($1 AS text), 300)",
		m.key).Scan(new(any)), nil)
	actor, err := m.shard.Open(ctx, "actors", m.key)
	m.is(err, nil)
	m.equal(actor.Epoch(), 2)
}

func TestFleetWritesOnTwoConnectionsOfAPoolWithoutALimit(t *testing.T) {
	if t.Parallel(); sqlite {
		t.Skip("SQLite has one writer")
	}
	m := open(t).alone(ctx)
	var inside atomic.Int32
	proceed, ended := make(chan struct{}), make(chan error, 8)
	for i := 0; i < cap(ended); i++ {
		go func() {
			ended <- m.shard.Transact(ctx, func(context.Context, *sql.Tx) error {
				inside.Add(1)
				<-proceed
				return nil
			})
		}()
	}
	m.eventually(func() bool { return inside.Load() >= 2 })
	time.Sleep(100 * time.Millisecond) // in which no third one may begin
	m.equal(inside.Load(), 2)
	close(proceed)
	for i := 0; i < cap(ended); i++ {
		m.is(<-ended, nil)
	}
}

package api

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"fencedb"
	"fencetests/drivers"
)

// events is an EventLogger.
type events struct {
	mu    sync.Mutex
	lines []string
}

func (e *events) Info(message string, fields ...any) { e.Warn(message, fields...) }

func (e *events) Warn(message string, fields ...any) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lines = append(e.lines, fmt.Sprintln(fields, message))
}

func (e *events) count(words string) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.Count(strings.Join(e.lines, ""), words)
}

// behind returns a lazy session that calls `before` for each new connection.
func behind(t *testing.T, before func(context.Context) error) (scene, *events) {
	t.Parallel()
	db, log := drivers.OpenAfter(url, before), &events{}
	session, err := fencedb.NewSession(ctx, db, fencedb.WithLazyConnect(),
		fencedb.WithLease(12*time.Second), fencedb.WithEventLogger(log)) // the deadline is 5 s
	s := scene{T: t, Session: session, db: db, key: t.Name()}
	s.is(err, nil)
	t.Cleanup(func() { s.Close(); db.Close() })
	return s, log
}

func (s scene) until(condition func() bool) {
	for end := time.Now().Add(time.Minute); !condition(); time.Sleep(10 * time.Millisecond) {
		if s.Helper(); time.Now().After(end) {
			s.Fatal("it did not come to pass")
		}
	}
}

func needsPostgreSQL(t *testing.T) {
	if sqlite {
		t.Skip("SQLite has no server")
	}
}

func needsTime(t *testing.T) {
	if needsPostgreSQL(t); os.Getenv("LONG") == "" {
		t.Skip("it waits for several deadlines")
	}
}

func (s scene) leadOnce() {
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	s.Helper()
	s.is(s.Lead(limited, "scene", s.key, func(context.Context, *fencedb.Owner) error {
		return os.ErrClosed
	}), os.ErrClosed)
}

func TestALateConnectionServesTheNextAttempt(t *testing.T) {
	needsPostgreSQL(t)
	var connected atomic.Bool
	s, log := behind(t, func(ctx context.Context) error {
		if !connected.Load() {
			select {
			case <-time.After(6 * time.Second):
				connected.Store(true)
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	})
	s.leadOnce()
	s.equal([]int{log.count("connect_timeout=2"), log.count("event outage-ended")}, []int{1, 1})
}

func TestOnlyOneAttemptOutlastsItsDeadlineAndOnlyUntilAnotherSucceeds(t *testing.T) {
	needsTime(t)
	var calls atomic.Int32
	var ended [2]atomic.Int32 // the number of calls by then
	s, _ := behind(t, func(ctx context.Context) error {
		if call := calls.Add(1); call <= 2 {
			<-ctx.Done()
			ended[call-1].Store(calls.Load())
		}
		return ctx.Err()
	})
	s.leadOnce()
	s.until(func() bool { return ended[0].Load() > 0 && ended[1].Load() > 0 })
	s.equal(ended[0].Load() > 2, true)
}

func TestAttemptsThatHangAreSpacedButNotCapped(t *testing.T) {
	needsTime(t)
	began, never := make(chan time.Time, 100), make(chan struct{})
	s, _ := behind(t, func(context.Context) error {
		if began <- time.Now(); len(began) <= 4 {
			<-never
		}
		return nil
	})
	defer close(never)
	s.leadOnce()
	_, _, _, fourth, fifth := <-began, <-began, <-began, <-began, <-began
	s.equal(fifth.Sub(fourth) > 7*time.Second, true) // 2 s for each, and not the deadline of 5 s
}

func TestAFailureToConnectIsFinalOnlyBeforeTheFirstConnection(t *testing.T) {
	thrown := errors.New("no token for 5f0c3d52-8c1e-4b0e-9d0a-3d1f6c2b7e11")
	var fails atomic.Bool
	var calls atomic.Int32
	s, log := behind(t, func(context.Context) error {
		if calls.Add(1); fails.Load() {
			return thrown
		}
		return nil
	})
	fails.Store(true)
	s.equal(s.Lead(ctx, "scene", s.key, nil), thrown)

	fails.Store(false)
	owner := s.acquire()
	fails.Store(true)
	s.db.SetMaxIdleConns(0)
	err := owner.Transact(ctx, s.insert)
	s.is(err, fencedb.ErrConnectionLost)
	s.is(err, thrown)

	s.is(owner.Release(), thrown)
	limit, ended := &expiring{ctx, make(chan struct{})}, make(chan error)
	go func() { _, err := s.Acquire(limit, "scene", s.key); ended <- err }()
	tried := calls.Load()
	s.until(func() bool { return calls.Load() > tried+3 })
	close(limit.done)
	err = <-ended
	s.is(err, context.DeadlineExceeded)
	s.is(err, thrown)
	s.equal([]int{log.count("again: no connection to the database: no token"), log.count("5f0c3d52"),
		log.count("outage-ended")}, []int{1, 0, 0})
}

func TestAClosedPoolEndsAWait(t *testing.T) {
	s, other := open(t), open(t)
	other.acquire()
	ended := make(chan error)
	go func() { _, err := s.Acquire(ctx, "scene", s.key, fencedb.WithWait(time.Minute)); ended <- err }()
	s.until(func() bool {
		var count int
		s.is(other.db.QueryRow("SELECT count(*) FROM "+map[bool]string{false: "fence."}[sqlite]+
			"fence_candidates WHERE key = $1", s.key).Scan(&count), nil)
		return count == 2
	})
	began := time.Now()
	s.db.Close()
	s.says(<-ended, "database is closed")
	s.equal(time.Since(began) < 50*time.Second, true)
}

func TestRetryOutlastsAnErrorButNoPanicOrSuccess(t *testing.T) {
	t.Parallel()
	log, terms := &events{}, 0
	s := open(t, brisk, fencedb.WithEventLogger(log))
	s.is(s.Lead(ctx, "scene", s.key, func(_ context.Context, owner *fencedb.Owner) error {
		if terms++; terms == 1 {
			return errors.New("thrown " + owner.Writer())
		}
		return nil
	}, fencedb.WithRetry()), nil)
	s.equal([]int{terms, log.count("failed: thrown (writer)")}, []int{2, 1})

	defer func() { s.equal(recover(), os.ErrClosed) }()
	s.Lead(ctx, "scene", s.key, func(context.Context, *fencedb.Owner) error { panics(); return nil },
		fencedb.WithRetry())
}

func TestLeadCampaignsAgainIfItCannotCheckItsKey(t *testing.T) {
	var failures atomic.Int32
	s, _ := behind(t, func(context.Context) error {
		if failures.Add(-1) >= 0 {
			return os.ErrPermission
		}
		return nil
	})
	s.equal(s.leadsAgain(func(context.Context, *fencedb.Owner) error {
		s.db.SetMaxIdleConns(0)
		failures.Store(3)
		return os.ErrClosed
	}), true)
}

func TestLeadOutlastsAFullFile(t *testing.T) {
	if !sqlite {
		t.Skip("a scene has PostgreSQL's full disk")
	}
	log := &events{}
	s := open(t, brisk, fencedb.WithEventLogger(log))
	s.equal(s.leadsAgain(func(ctx context.Context, _ *fencedb.Owner) error {
		small, err := sql.Open("sqlite3", t.TempDir()+"/small.db")
		s.is(err, nil)
		defer small.Close()
		_, err = small.Exec("PRAGMA max_page_count = 2; CREATE TABLE t AS SELECT zeroblob(1e6)")
		return err
	}), true)
	s.equal(log.count("code SQLITE_FULL"), 1)
}

func TestWorkThatCommitsAndBreaksItsConnectionIsNotRepeated(t *testing.T) {
	needsPostgreSQL(t)
	s := open(t)
	owner := s.acquire()
	ending := func(statement string, passesOn bool) error {
		return owner.Transact(ctx, func(tx *sql.Tx) error {
			s.is(s.insert(tx), nil)
			_, err := tx.Exec(statement)
			s.is(err, nil)
			if _, err = tx.Exec("SELECT pg_terminate_backend(pg_backend_pid())"); passesOn {
				return err
			}
			return nil
		})
	}
	for _, passesOn := range []bool{false, true} {
		s.is(ending("SELECT", passesOn), fencedb.ErrConnectionLost)
		err := ending("COMMIT", passesOn)
		s.says(err, "has already ended")
		s.equal(errors.Is(err, fencedb.ErrConnectionLost), false)
	}
	s.equal(s.rows(), 2)
}

func TestRowsThatWorkLeavesOpenAreNoLostConnection(t *testing.T) {
	needsPostgreSQL(t)
	if os.Getenv("GO_DRIVER") != "pq" {
		t.Skip("only lib/pq has the same error for a connection that has ended")
	}
	s := open(t)
	err := s.acquire().Transact(ctx, func(tx *sql.Tx) error {
		rows, err := tx.Query("SELECT generate_series(1, 2)")
		s.is(err, nil)
		defer rows.Close()
		return s.insert(tx)
	})
	s.says(err, "already a query being processed")
	s.equal(errors.Is(err, fencedb.ErrConnectionLost), false)
}

func TestWorkThatCommitsAndThenMeetsATransientErrorIsNotRepeated(t *testing.T) {
	s := open(t)
	failing := func(statement string) fencedb.Work {
		return func(ctx context.Context, owner *fencedb.Owner) error {
			return owner.Transact(ctx, func(tx *sql.Tx) error {
				s.is(s.insert(tx), nil)
				_, err := tx.Exec(statement)
				if s.is(err, nil); sqlite {
					return errors.New("database is locked")
				}
				_, err = tx.Exec("DO $$ BEGIN RAISE SQLSTATE '57014' USING MESSAGE = 'late'; END $$")
				return err
			})
		}
	}
	s.equal([]bool{s.leadsAgain(failing("SELECT 1")), s.leadsAgain(failing("COMMIT")),
		s.leadsAgain(failing("COMMIT; BEGIN"))}, []bool{true, false, false})
	err := failing("COMMIT")(ctx, s.acquire())
	s.says(err, "the writes before that are stored")
	s.says(err, map[bool]string{false: "late", true: "locked"}[sqlite])
	s.equal(s.rows(), 3)
}

func TestAReleaseIsLoggedWhenItIsAnsweredOrGivenUp(t *testing.T) {
	var fails atomic.Bool
	s, log := behind(t, func(context.Context) error {
		if fails.Load() {
			return errors.New("no\n\ttoken")
		}
		return nil
	})
	failToRelease := func() {
		s.is(s.Lead(ctx, "scene", s.key, func(context.Context, *fencedb.Owner) error {
			fails.Store(true)
			s.db.SetMaxIdleConns(0)
			return nil
		}), nil)
	}
	failToRelease()
	s.equal(log.count("event released"), 0)
	fails.Store(false)
	s.until(func() bool { return log.count("event released") == 1 })

	failToRelease()
	s.Close()
	s.equal([]int{log.count("event released"), log.count("event not-released"),
		log.count("epoch 2: no connection to the database: no; token")}, []int{1, 1, 1})
}

func TestCloseConnectsForAPendingRelease(t *testing.T) {
	var fails atomic.Bool
	s, log := behind(t, func(context.Context) error {
		if fails.Load() {
			return errors.New("no token")
		}
		return nil
	})
	s.is(s.Lead(ctx, "scene", s.key, func(context.Context, *fencedb.Owner) error {
		fails.Store(true)
		s.db.SetMaxIdleConns(0)
		return nil
	}), nil)
	fails.Store(false)
	s.is(s.Close(), nil)
	s.until(func() bool { return log.count("event released") == 1 }) // Close waits only 2 s
}

func TestANilLoggerIsRefused(t *testing.T) {
	for _, logger := range []fencedb.EventLogger{nil, (*events)(nil)} {
		s := open(t)
		_, err := fencedb.NewSession(ctx, s.db, fencedb.WithEventLogger(logger))
		s.says(err, "needs a logger")
	}
}

func TestALoggerThatPanicsEndsNothing(t *testing.T) {
	s := open(t)
	var warned atomic.Bool
	session, err := fencedb.NewSession(ctx, s.db, fencedb.WithLogger(func(string, ...any) {
		warned.Store(true)
		panic("the log's table is gone")
	}))
	s.is(err, nil)
	defer session.Close()
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	runs := 0
	s.is(session.Lead(limited, "scene", s.key, func(context.Context, *fencedb.Owner) error {
		if runs++; runs == 1 {
			return os.ErrClosed
		}
		return nil
	}, fencedb.WithRetry()), nil)
	if runs != 2 || !warned.Load() {
		t.Fatal(runs, warned.Load())
	}
}

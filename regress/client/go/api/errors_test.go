package api

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	_ "unsafe" // for go:linkname

	"fencedb"
)

//go:linkname clockWithSleep fencedb.clockWithSleep
var clockWithSleep func() time.Duration

// slept moves the clock that counts the machine's sleep, and no other.
var slept atomic.Int64

func init() {
	system := clockWithSleep
	clockWithSleep = func() time.Duration { return system() + time.Duration(slept.Load()) }
}

func TestAKeyIsLostOnWakingAfterItsLease(t *testing.T) {
	s := open(t, fencedb.WithLease(time.Hour))
	asked := s.acquire()
	s.key += " unasked"
	unasked := s.acquire()
	slept.Add(int64(time.Hour))

	s.is(asked.Err(), fencedb.ErrRefused)
	s.awaits(unasked.Context().Done())
}

func TestTheCallersDeadlineIsReportedAsOne(t *testing.T) {
	s := open(t)
	brief, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	late := &expiring{brief, make(chan struct{})}
	_, err := s.Once(late, "scene", s.key, 1, func(ctx context.Context, o *fencedb.Owner) error {
		s.equal(fmt.Sprint(ctx.Deadline()), fmt.Sprint(brief.Deadline()))
		return o.Transact(ctx, func(*sql.Tx) error {
			close(late.done)
			<-ctx.Done()
			return ctx.Err()
		})
	})
	s.is(err, context.DeadlineExceeded)

	if !sqlite { // lib/pq reports the server's 57014
		brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
		s.is(s.acquire().Transact(brief, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(brief, "SELECT pg_sleep(60)")
			return err
		}), context.DeadlineExceeded)
	}
}

// expiring is a context whose deadline passes when done is closed.
type expiring struct {
	context.Context
	done chan struct{}
}

func (e *expiring) Done() <-chan struct{} { return e.done }

func (e *expiring) Err() error {
	select {
	case <-e.done:
		return context.DeadlineExceeded
	default:
		return nil
	}
}

func TestAnEvictionIsARefusal(t *testing.T) {
	if sqlite {
		t.Skip("an open transaction keeps every successor out")
	}
	ways := map[string]func(scene, *fencedb.Owner, *sql.Tx) error{
		"of the work": func(s scene, _ *fencedb.Owner, tx *sql.Tx) error { return s.insert(tx) },
		"of Finish": func(s scene, owner *fencedb.Owner, tx *sql.Tx) error {
			s.is(owner.Finish(ctx, tx), fencedb.ErrRefused)
			return nil
		},
		"of a Commit": func(s scene, owner *fencedb.Owner, tx *sql.Tx) error {
			s.is(owner.Explain(ctx, tx.Commit()), fencedb.ErrRefused)
			return nil
		}}
	for name, way := range ways {
		way := way
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := open(t, fencedb.WithLease(time.Hour))
			s.is(s.once(1, func(ctx context.Context, owner *fencedb.Owner) error {
				tx := s.begin()
				defer tx.Rollback()
				s.equal([]any{owner.Assert(ctx, tx), s.insert(tx)}, []any{nil, nil})
				s.supersede(owner)
				return way(s, owner, tx)
			}), fencedb.ErrRefused)
		})
	}
}

func TestExplainChangesAnotherErrorOnlyAfterALoss(t *testing.T) {
	s := open(t, fencedb.WithLease(time.Hour))
	owner, other := s.acquire(), errors.New("the query failed")
	s.equal([]any{owner.Explain(ctx, nil), owner.Explain(ctx, other) == other}, []any{nil, true})
	s.supersede(owner)
	s.is(owner.Explain(ctx, other), fencedb.ErrRefused)
}

func TestAnErrorHasTheServersHint(t *testing.T) {
	if sqlite {
		t.Skip("its message includes the hint")
	}
	s := open(t)
	_, err := s.db.Exec("DO $$ BEGIN RAISE SQLSTATE 'ZF016' USING HINT = 'Wait longer.'; END $$")
	s.is(fencedb.FromDriver(err), fencedb.ErrContended)
	s.says(fencedb.FromDriver(err), "; hint: Wait longer.")
}

// leadsAgain tells whether Lead begins a second term after this work.
func (s scene) leadsAgain(first fencedb.Work) bool {
	terms := 0
	_ = s.Lead(ctx, "scene", s.key, func(ctx context.Context, owner *fencedb.Owner) error {
		if terms++; terms > 1 {
			return nil
		}
		return first(ctx, owner)
	})
	return terms == 2
}

func TestARefusalThatALibraryHidesIsFound(t *testing.T) {
	s := open(t, fencedb.WithLease(time.Hour))
	var hidden error
	var writer string
	work := func(_ context.Context, owner *fencedb.Owner) error {
		s.supersede(owner)
		writer = owner.Writer()
		hidden = errors.New("the query failed with the parameter " + writer)
		return hidden
	}
	s.equal(s.leadsAgain(work), true)

	err := s.once(1, work)
	var refusal *fencedb.Error
	s.is(err, fencedb.ErrRefused)
	s.is(err, hidden)
	s.equal([]any{errors.As(err, &refusal), strings.Contains(err.Error(), writer)},
		[]any{true, false})
}

func TestLeadCampaignsAgainAfterATransientErrorOfItsWork(t *testing.T) {
	s := open(t)
	kinds := map[error]bool{&net.DNSError{IsNotFound: true}: true, context.DeadlineExceeded: false,
		errors.New("the account is locked"): false}
	if !sqlite {
		for state, transient := range map[string]bool{"08006": true, "25006": true, "25P03": true,
			"40001": true, "40P01": true, "55P03": true, "57014": true,
			"23505": false, "28P01": false, "42501": false} {
			_, err := s.db.Exec("DO $$ BEGIN RAISE SQLSTATE '" + state + "'; END $$")
			kinds[fmt.Errorf("%s: %w", state, err)] = transient
		}
	}
	for err, transient := range kinds {
		if s.leadsAgain(func(context.Context, *fencedb.Owner) error { return err }) != transient {
			t.Error(err)
		}
	}
}

func TestReadOnlyConnectionsAreDroppedFromThePool(t *testing.T) {
	if sqlite {
		t.Skip("a read-only file is a final error")
	}
	s := open(t)
	owner := s.acquire()
	s.db.SetMaxIdleConns(5)
	var all []*sql.Conn
	for i := 0; i < 5; i++ {
		conn, err := s.db.Conn(ctx)
		s.is(err, nil)
		_, err = conn.ExecContext(ctx, "SET default_transaction_read_only = on")
		s.is(err, nil)
		all = append(all, conn)
	}
	for _, conn := range all {
		conn.Close()
	}

	_, err := owner.Append(ctx, nil)
	s.is(err, nil)
}

func TestALockedFileIsContended(t *testing.T) {
	if !sqlite {
		t.Skip("only SQLite has one lock")
	}
	t.Setenv("BUSY_MS", "10")
	s := open(t)
	defer s.begin().Rollback()

	_, err := s.Acquire(ctx, "scene", s.key, fencedb.WithWait(50*time.Millisecond))
	s.is(err, fencedb.ErrContended)
	s.says(err, "database is locked")
}

// What the scenes do not reach. ../test_go.py sets DATABASE_URL to a database that has the
// protected table work.
package api

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"../drivers"
	"fencedb"
)

var (
	ctx    = context.Background()
	url    = os.Getenv("DATABASE_URL")
	sqlite = strings.HasPrefix(url, "sqlite:")
)

type scene struct {
	*testing.T
	*fencedb.Session
	db  *sql.DB
	key string
}

func open(t *testing.T, options ...fencedb.SessionOption) scene {
	db := drivers.Open(url)
	s := scene{T: t, db: db, key: t.Name()}
	var err error
	s.Session, err = fencedb.NewSession(ctx, db, append(options, fencedb.WithLogger(func(string, ...any) {}))...)
	s.is(err, nil)
	t.Cleanup(func() { s.Close(); db.Close() })
	return s
}

func (s scene) is(err, kind error) {
	if s.Helper(); !errors.Is(err, kind) {
		s.Fatalf("got %v, expected %v", err, kind)
	}
}

func (s scene) says(err error, words string) {
	if s.Helper(); err == nil || !strings.Contains(err.Error(), words) {
		s.Fatalf("got %v, expected %q", err, words)
	}
}

func (s scene) equal(found, expected any) {
	if s.Helper(); fmt.Sprint(found) != fmt.Sprint(expected) {
		s.Fatalf("got %v, expected %v", found, expected)
	}
}

func (s scene) acquire() *fencedb.Owner {
	owner, err := s.Acquire(ctx, "scene", s.key, fencedb.WithWait(0))
	s.Helper()
	s.is(err, nil)
	return owner
}

func (s scene) insert(tx *sql.Tx) error {
	_, err := tx.Exec("INSERT INTO work(key) VALUES ($1)", s.key)
	return err
}

func (s scene) rows() (count int) {
	s.is(s.db.QueryRow("SELECT count(*) FROM work WHERE key = $1", s.key).Scan(&count), nil)
	return count
}

func (s scene) begin() *sql.Tx {
	tx, err := s.db.Begin()
	s.is(err, nil)
	return tx
}

func TestReadReturnsEveryPageAndAnyBytes(t *testing.T) {
	s := open(t)
	owner, payloads := s.acquire(), [][]byte{nil, {0, 255, '\\', 'x'}}
	for i := 0; i < 205; i++ {
		_, err := owner.Append(ctx, payloads[i%2])
		s.is(err, nil)
	}
	next := int64(2)
	s.is(owner.Read(ctx, 2, func(entry fencedb.Entry) error {
		s.equal(entry, fencedb.Entry{Idx: next, Epoch: 1, Payload: payloads[(next-1)%2]})
		next++
		return nil
	}), nil)
	s.equal(next, 206)
	s.is(owner.Read(ctx, 0, func(fencedb.Entry) error { return os.ErrClosed }), os.ErrClosed)
}

func TestARefusalHasItsCodeEndsTheContextAndHidesTheWriter(t *testing.T) {
	s := open(t)
	owner := s.acquire()
	const writer = "5f0c3d52-8c1e-4b0e-9d0a-3d1f6c2b7e11"
	successor, err := open(t).Claim(ctx, "scene", s.key, 5, fencedb.WithWriter(writer))
	s.is(err, nil)
	s.equal(successor.Writer(), writer)

	_, err = owner.Append(ctx, nil)
	var refusal *fencedb.Error
	s.equal(errors.As(err, &refusal), true)
	s.equal([]any{refusal.Code, refusal.Detail["stored_epoch"]}, []any{"ZF001", 5})
	s.is(owner.Context().Err(), context.Canceled)
	s.is(owner.Err(), fencedb.ErrRefused)
	s.is(cause(owner), owner.Err())
	s.equal(strings.Contains(fmt.Sprintf("%v %+v %#v %#v", err, owner, owner, refusal), owner.Writer()), false)
}

func TestTheApplicationsCommitIsRefusedAfterATakeover(t *testing.T) {
	if sqlite {
		t.Skip("an open transaction keeps every successor out")
	}
	s := open(t)
	tx := s.begin()
	s.is(s.acquire().Assert(ctx, tx), nil)
	s.is(s.insert(tx), nil)
	_, err := s.db.Exec("SELECT fence.oplog_metadata_upsert('scene', $1::text, 9, gen_random_uuid()::text)", s.key)
	s.is(err, nil)

	s.is(fencedb.FromDriver(tx.Commit()), fencedb.ErrRefused)
	s.equal(s.rows(), 0)
}

func TestTransactSucceedsOnlyIfItCommitted(t *testing.T) {
	s := open(t)
	owner := s.acquire()
	endings := map[string]func(*sql.Tx){
		"Rollback": func(tx *sql.Tx) { tx.Rollback() },
		"ROLLBACK": func(tx *sql.Tx) { tx.Exec("ROLLBACK") },
		"an ignored refusal": func(tx *sql.Tx) {
			tx.Exec("SELECT " + map[bool]string{false: "fence."}[sqlite] +
				"fence_assert('scene', 'other', 1, '5f0c3d52-8c1e-4b0e-9d0a-3d1f6c2b7e11')")
		}}
	for name, ending := range endings {
		if owner.Transact(ctx, func(tx *sql.Tx) error { s.is(s.insert(tx), nil); ending(tx); return nil }) == nil {
			t.Error("success after", name)
		}
	}
	s.is(owner.Transact(ctx, s.insert), nil)
	s.equal(s.rows(), 1)
}

func TestAnOpenTransactionTakesTheTickAndTheRelease(t *testing.T) {
	s := open(t, fencedb.WithLease(2*time.Second))
	for _, end := range []func(*sql.Tx) error{(*sql.Tx).Rollback, (*sql.Tx).Commit} {
		var tx *sql.Tx
		ran, err := s.Once(ctx, "scene", s.key, 1, func(ctx context.Context, owner *fencedb.Owner) error {
			tx = s.begin()
			s.is(owner.Assert(ctx, tx), nil)
			return s.insert(tx)
		})
		s.equal([]any{ran, err, end(tx)}, []any{true, nil, nil})
	}
	ran, err := s.Once(ctx, "scene", s.key, 1, nil)
	s.equal([]any{ran, err, s.rows()}, []any{false, nil, 1})
	s.acquire()
}

func TestOnlyAJobThatSucceedsMarksItsTick(t *testing.T) {
	s := open(t)
	for _, result := range []error{os.ErrClosed, nil} {
		ran, err := s.Once(ctx, "scene", s.key, 1, func(context.Context, *fencedb.Owner) error { return result },
			fencedb.WithWait(0))
		s.equal([]any{ran, err}, []any{true, result})
	}
	ran, _ := s.Once(ctx, "scene", s.key, 1, nil)
	s.equal(ran, false)
	s.says(s.acquire().Finish(ctx, nil), "from Once")
}

func TestATickIsDoneOnlyIfTheLastTransactionCommitted(t *testing.T) {
	s := open(t)
	for tick, join := range []func(*fencedb.Owner, context.Context, *sql.Tx) error{(*fencedb.Owner).Assert, (*fencedb.Owner).Finish} {
		job := func(ends ...func(*sql.Tx) error) (bool, error) {
			return s.Once(ctx, "scene", s.key, int64(tick), func(ctx context.Context, owner *fencedb.Owner) error {
				for _, end := range ends {
					tx := s.begin()
					s.equal([]any{join(owner, ctx, tx), end(tx)}, []any{nil, nil})
				}
				return nil
			}, fencedb.WithWait(0))
		}
		_, err := job((*sql.Tx).Rollback)
		s.says(err, "is not done")
		ran, err := job((*sql.Tx).Rollback, (*sql.Tx).Commit)
		s.equal([]any{ran, err}, []any{true, nil})
		ran, err = job()
		s.equal([]any{ran, err}, []any{false, nil})
	}
}

func TestAJobThatStopsHalfwayLeavesItsTickOpen(t *testing.T) {
	s := open(t)
	once := func(ctx context.Context, work fencedb.Work) error {
		ran, err := s.Once(ctx, "scene", s.key, 1, work, fencedb.WithWait(0))
		s.equal(ran, true)
		return err
	}
	s.says(once(ctx, func(ctx context.Context, owner *fencedb.Owner) error {
		s.is(owner.Transact(ctx, func(*sql.Tx) error { return os.ErrClosed }), os.ErrClosed)
		return nil
	}), "is not done")

	stopping, stop := context.WithCancel(ctx)
	defer stop()
	s.is(once(stopping, func(ctx context.Context, owner *fencedb.Owner) error {
		s.is(owner.Transact(stopping, func(*sql.Tx) error { stop(); return sql.ErrTxDone }), context.Canceled)
		s.is(owner.Transact(owner.Context(), s.insert), nil)
		return nil
	}), context.Canceled)

	if !sqlite { // where the release waits for the transaction
		for _, result := range []error{context.Canceled, nil} {
			tx := s.begin()
			stopping, stop := context.WithCancel(ctx)
			defer stop()
			s.is(once(stopping, func(ctx context.Context, owner *fencedb.Owner) error {
				s.is(owner.Assert(ctx, tx), nil)
				s.is(s.insert(tx), nil)
				stop()
				return result
			}), context.Canceled)
			s.is(fencedb.FromDriver(tx.Commit()), fencedb.ErrRefused)
		}
	}
	s.is(once(ctx, func(context.Context, *fencedb.Owner) error { return nil }), nil)
	s.equal(s.rows(), 1)
}

func TestAContextEndsTheWaitForAFullPool(t *testing.T) {
	s := open(t)
	s.db.SetMaxOpenConns(2)
	last, err := s.db.Conn(ctx)
	s.is(err, nil)
	defer last.Close()
	brief, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	ended := make(chan error, 1)
	go func() { _, err := s.Acquire(brief, "scene", s.key); ended <- err }()
	select {
	case err := <-ended:
		s.is(err, context.DeadlineExceeded)
	case <-time.After(9 * time.Second): // less than a statement's own limit
		s.Fatal("Acquire still waits")
	}
}

func TestLeadReturnsTheErrorOfItsWorkAndReleases(t *testing.T) {
	s := open(t)
	s.is(s.Lead(ctx, "scene", s.key, func(context.Context, *fencedb.Owner) error { return os.ErrClosed }), os.ErrClosed)
	s.acquire()
}

func TestRenewalsOutlastAFullPoolAndBusyWriters(t *testing.T) {
	s := open(t, fencedb.WithLease(2*time.Second))
	s.db.SetMaxOpenConns(2)
	owner := s.acquire()
	var writers sync.WaitGroup
	for i, end := 0, time.Now().Add(3*time.Second); i < 4; i++ {
		writers.Add(1)
		go func() {
			defer writers.Done()
			for time.Now().Before(end) {
				owner.Transact(ctx, func(tx *sql.Tx) error { time.Sleep(20 * time.Millisecond); return s.insert(tx) })
			}
		}()
	}
	writers.Wait()
	s.is(owner.Err(), nil)
	s.equal(s.rows() > 10, true)
}

func TestCloseEndsAWaitAndReturnsEveryConnection(t *testing.T) {
	s, other := open(t), open(t)
	other.acquire()
	ended := make(chan error)
	go func() { _, err := s.Acquire(ctx, "scene", s.key); ended <- err }()
	s.is(s.Close(), nil)

	s.says(<-ended, "closed")
	s.equal(s.db.Stats().InUse, 0)
}

func TestBadInputNamesItsCause(t *testing.T) {
	s := open(t)
	for key, words := range map[string]string{"a\x00": "NUL", "\xff": "UTF-8", "": "out_of_range"} {
		_, err := s.Acquire(ctx, "scene", key)
		s.says(err, words)
	}
	_, err := fencedb.NewSession(ctx, s.db, fencedb.WithLease(30))
	s.says(err, "not 30ns")
	one := drivers.Open(url)
	one.SetMaxOpenConns(1)
	_, err = fencedb.NewSession(ctx, one)
	s.is(err, fencedb.ErrSetup)
}

func TestADatabaseWithoutFenceSaysWhatToDo(t *testing.T) {
	s := scene{T: t}
	db, _ := sql.Open("sqlite3", t.TempDir()+"/plain.db")
	if !sqlite {
		db = drivers.Open(os.Getenv("EMPTY_DATABASE_URL"))
	}
	defer db.Close()
	_, err := fencedb.NewSession(ctx, db)
	if s.is(err, fencedb.ErrSetup); sqlite {
		return
	}
	_, err = db.Exec(fencedb.SQLEdition())
	s.is(err, nil)
	session, err := fencedb.NewSession(ctx, db)
	s.is(err, nil)
	s.is(session.Close(), nil)
}

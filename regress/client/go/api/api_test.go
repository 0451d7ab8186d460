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

	"fencedb"
	"fencetests/drivers"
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
	options = append([]fencedb.SessionOption{fencedb.WithLogger(func(string, ...any) {})}, options...)
	var err error
	s.Session, err = fencedb.NewSession(ctx, db, options...)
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

// awaits fails unless done is closed in the end.
func (s scene) awaits(done <-chan struct{}) {
	select {
	case <-done:
	case <-time.After(time.Minute):
		s.Helper()
		s.Fatal("it did not come to pass")
	}
}

// supersede gives the key to a new owner, who releases it. That evicts open transactions.
func (s scene) supersede(owner *fencedb.Owner) {
	successor, err := open(s.T).Claim(ctx, "scene", s.key, owner.Epoch()+1)
	s.is(err, nil)
	s.is(successor.Release(), nil)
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
	s.is(context.Cause(owner.Context()), owner.Err())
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
		"Rollback":           func(tx *sql.Tx) { tx.Rollback() },
		"ROLLBACK":           func(tx *sql.Tx) { tx.Exec("ROLLBACK") },
		"ROLLBACK and BEGIN": func(tx *sql.Tx) { tx.Exec("ROLLBACK"); tx.Exec("BEGIN") },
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

func TestAContextEndsTheWaitForAFullPool(t *testing.T) {
	t.Parallel()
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
	s := open(t, fencedb.WithLease(4*time.Second))
	s.db.SetMaxOpenConns(2)
	owner := s.acquire()
	var writers sync.WaitGroup
	for i, end := 0, time.Now().Add(4*time.Second); i < 4; i++ {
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
	s.says(s.acquire().Finish(ctx, nil), "from Once")
	for _, interval := range []time.Duration{0, -time.Hour} {
		_, err := s.OncePer(ctx, "scene", s.key, interval, nil)
		s.says(err, "must be positive")
	}
	_, err := fencedb.NewSession(ctx, s.db, fencedb.WithLease(30))
	s.says(err, "not 30ns")
	_, err = fencedb.NewSession(ctx, s.db, fencedb.WithMaxConnections(2))
	s.says(err, "at least 3, not 2")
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
	s.says(err, "Fence is not installed")
	if s.is(err, fencedb.ErrSetup); sqlite {
		return
	}
	_, err = db.Exec(fencedb.SQLEdition())
	s.is(err, nil)
	session, err := fencedb.NewSession(ctx, db)
	s.is(err, nil)
	s.is(session.Close(), nil)
}

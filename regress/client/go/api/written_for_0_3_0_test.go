// Uses all that 0.3.0 exported, and passes on that release. Never adapt it to a later one.
// It is a package of its own so that it shares no helpers with the tests that do change.
package api_test

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"fencedb"
	"fencetests/drivers"
)

func TestWrittenFor030(t *testing.T) {
	const namespace, key, writer = "scene", "0.3.0", "0b9e4c1a-7d52-4f3e-8a66-2c5d9e1f7a30"
	ctx, db := context.Background(), drivers.Open(os.Getenv("DATABASE_URL"))
	defer db.Close()
	expect := func(holds bool) {
		if t.Helper(); !holds {
			t.Fatal("does not hold")
		}
	}
	is := func(err, kind error) {
		if t.Helper(); !errors.Is(err, kind) {
			t.Fatalf("got %v, expected %v", err, kind)
		}
	}
	insert := func(tx *sql.Tx) error {
		_, err := tx.Exec("INSERT INTO work(key) VALUES ($1)", key)
		return err
	}
	expect(strings.Contains(fencedb.SQLEdition(), "fence_acquire"))
	for _, kind := range []error{fencedb.ErrConflict, fencedb.ErrSetup, fencedb.ErrConnectionLost, fencedb.ErrUnknownOutcome} {
		expect(kind != nil && !errors.Is(kind, fencedb.ErrRefused) && fencedb.FromDriver(kind) == kind)
	}

	var session, rival *fencedb.Session
	session, err := fencedb.NewSession(ctx, db, []fencedb.SessionOption{fencedb.WithLease(time.Hour),
		fencedb.WithLabel("first"), fencedb.WithLogger(func(string, ...any) {})}...)
	is(err, nil)
	defer session.Close()
	rival, err = fencedb.NewSession(ctx, db)
	is(err, nil)
	defer rival.Close()

	// An owner writes.
	owner, err := session.Acquire(ctx, namespace, key)
	is(err, nil)
	expect(owner.Epoch() == 1 && owner.Err() == nil && owner.Context().Err() == nil)
	expect(strings.Contains(owner.String(), key) && !strings.Contains(owner.String(), owner.Writer()))
	_, err = rival.Acquire(ctx, namespace, key, []fencedb.Option{fencedb.WithWait(0)}...)
	is(err, fencedb.ErrContended)
	idx, err := owner.Append(ctx, []byte("one"))
	is(err, nil)
	is(owner.Read(ctx, idx, func(entry fencedb.Entry) error {
		expect(entry.Idx == 1 && entry.Epoch == 1 && string(entry.Payload) == "one")
		return os.ErrClosed
	}), os.ErrClosed)
	is(owner.Transact(ctx, insert), nil)
	tx, err := db.Begin()
	is(err, nil)
	is(owner.Assert(ctx, tx), nil)
	is(insert(tx), nil)
	is(fencedb.FromDriver(tx.Commit()), nil)

	// It loses its key.
	successor, err := rival.Claim(ctx, namespace, key, 5, fencedb.WithWriter(writer))
	is(err, nil)
	expect(successor.Epoch() == 5 && successor.Writer() == writer)
	var refusal *fencedb.Error
	expect(errors.As(owner.Transact(ctx, insert), &refusal) && refusal.Error() != "")
	expect(refusal.Code == "ZF001" && refusal.Detail["key"] == key && refusal.Unwrap() == fencedb.ErrRefused)
	<-owner.Context().Done()
	is(owner.Err(), fencedb.ErrRefused)
	is(owner.Release(), nil)
	is(successor.Release(), nil)
	_, err = db.Exec("INSERT INTO work(key) VALUES ($1)", key)
	expect(errors.As(fencedb.FromDriver(err), &refusal) && refusal.Code == "ZF005")
	brief, err := fencedb.NewSession(ctx, db, fencedb.WithLease(time.Second))
	is(err, nil)
	defer brief.Close()
	held, err := brief.Acquire(ctx, namespace, key+" held", fencedb.WithMaxHold(50*time.Millisecond))
	is(err, nil)
	<-held.Context().Done()

	// A scheduled job.
	var fail fencedb.Work = func(context.Context, *fencedb.Owner) error { return os.ErrClosed }
	_, err = session.Once(ctx, namespace, key, 1, fail)
	is(err, os.ErrClosed)
	ran, err := session.Once(ctx, namespace, key, 1, func(ctx context.Context, job *fencedb.Owner) error {
		return job.Transact(ctx, func(tx *sql.Tx) error {
			is(insert(tx), nil)
			return job.Finish(ctx, tx)
		})
	}, fencedb.WithWait(time.Minute))
	expect(ran && err == nil)
	ran, err = rival.Once(ctx, namespace, key, 1, fail)
	expect(!ran && err == nil)
	var rows int
	is(db.QueryRow("SELECT count(*) FROM work WHERE key = $1", key).Scan(&rows), nil)
	expect(rows == 3)

	// A leader campaigns again after a loss, and ends with its context.
	leading, stop := context.WithCancel(ctx)
	defer stop()
	is(session.Lead(leading, namespace, key+" led", func(ctx context.Context, leader *fencedb.Owner) error {
		if leader.Epoch() == 1 {
			successor, err := rival.Claim(leading, namespace, key+" led", 2)
			is(err, nil)
			is(successor.Release(), nil)
			_, err = leader.Append(ctx, nil)
			return err
		}
		stop()
		<-ctx.Done()
		return nil
	}, fencedb.WithMaxHold(time.Hour)), nil)
	last, err := rival.Acquire(ctx, namespace, key+" led", fencedb.WithWait(0))
	is(err, nil)
	is(rival.Close(), nil)
	expect(last.Epoch() == 4 && last.Err() != nil)
}

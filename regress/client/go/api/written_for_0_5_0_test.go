// Uses all that 0.5.0 added, and passes on that release. Never adapt it to a later one.
package api_test

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"os"
	"testing"
	"time"

	"fencedb"
	"fencetests/drivers"
)

func TestWrittenFor050(t *testing.T) {
	const namespace, key = "scene", "0.5.0"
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
	open := func(lease, stall time.Duration) (*fencedb.Session, error) {
		return fencedb.NewSession(ctx, db, fencedb.WithLease(lease), fencedb.WithMaxStall(stall),
			fencedb.WithLogger(func(string, ...any) {}))
	}
	session, err := open(time.Hour, math.MaxInt64)
	is(err, nil)
	defer session.Close()

	// A checkpoint.
	owner, err := session.Acquire(ctx, namespace, key)
	is(err, nil)
	_, found, err := owner.Get(ctx, "state")
	expect(!found && err == nil)
	is(owner.Put(ctx, "state", nil), nil)
	value, found, err := owner.Get(ctx, "state")
	expect(len(value) == 0 && found && err == nil)
	for _, payload := range []string{"one", "two"} {
		_, err = owner.Append(ctx, []byte(payload))
		is(err, nil)
	}
	removed, err := owner.Trim(ctx, 1)
	expect(removed == 1 && err == nil)
	is(owner.Transact(ctx, func(tx *sql.Tx) error {
		is(owner.PutTx(ctx, tx, "state", []byte("two")), nil)
		removed, err = owner.TrimTx(ctx, tx, 2)
		expect(removed == 1 && err == nil)
		value, found, err = owner.GetTx(ctx, tx, "state")
		return err
	}), nil)
	expect(string(value) == "two" && found)

	// A sleep ends with its time, its context or its key.
	owner.Progress()
	is(owner.Sleep(ctx, time.Millisecond), nil)
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	is(owner.Sleep(cancelled, time.Hour), context.Canceled)
	_, err = session.Claim(ctx, namespace, key, 5)
	is(err, nil)
	is(owner.Put(ctx, "state", nil), fencedb.ErrRefused)
	is(owner.Sleep(ctx, time.Hour), fencedb.ErrRefused)

	// A stall.
	_, err = open(time.Hour, time.Minute)
	expect(err != nil)
	strict, err := open(time.Second, time.Second)
	is(err, nil)
	defer strict.Close()
	stalling, err := strict.Acquire(ctx, namespace, key+" stalling")
	is(err, nil)
	<-stalling.Context().Done()
	is(stalling.Err(), fencedb.ErrRefused)
}

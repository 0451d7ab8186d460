// Uses all that 0.4.0 added, and passes on that release. Never adapt it to a later one.
package api_test

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"testing"
	"time"

	"fencedb"
	"fencetests/drivers"
)

func TestWrittenFor040(t *testing.T) {
	const namespace, key, workers = "scene", "0.4.0", "fleet of 0.4.0"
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
	session, err := fencedb.NewSession(ctx, db, fencedb.WithLazyConnect(), fencedb.WithLease(time.Hour),
		fencedb.WithLabel("first"), fencedb.WithLogger(func(string, ...any) {}))
	is(err, nil)
	defer session.Close()

	// A job runs its own statements, and has an interval.
	var fail fencedb.Work = func(context.Context, *fencedb.Owner) error { return os.ErrClosed }
	ran, err := session.Once(ctx, namespace, key, 9, func(ctx context.Context, job *fencedb.Owner) error {
		query, values, err := job.Assertion()
		is(err, nil)
		tx, err := db.Begin()
		is(err, nil)
		exec := func(query string, values ...any) error {
			_, err := tx.Exec(query, values...)
			return err
		}
		is(exec(query, values...), nil)
		is(exec("INSERT INTO work(key) VALUES ($1)", key), nil)
		is(job.FinishWith(exec), nil)
		return job.Explain(ctx, tx.Commit())
	}, fencedb.WithMinInterval(time.Hour))
	expect(ran && err == nil)
	ran, err = session.Once(ctx, namespace, key, 10, fail, fencedb.WithMinInterval(time.Hour))
	expect(!ran && err == nil)
	var stored int64
	ran, err = session.Once(ctx, namespace, key, 8, fail, fencedb.WithOnOvertaken(func(tick int64) { stored = tick }))
	expect(!ran && err == nil && stored == 9)
	ran, err = session.OncePer(ctx, namespace, key+" hourly", time.Hour,
		func(context.Context, *fencedb.Owner) error { return nil }, fencedb.WithWait(0))
	expect(ran && err == nil)
	ran, err = session.OncePer(ctx, namespace, key+" hourly", time.Hour, fail)
	expect(!ran && err == nil)

	// A refusal hides behind another error.
	owner, err := session.Acquire(ctx, namespace, key+" lost")
	is(err, nil)
	is(owner.Explain(ctx, os.ErrClosed), os.ErrClosed)
	_, err = session.Claim(ctx, namespace, key+" lost", 5)
	is(err, nil)
	is(owner.Explain(ctx, os.ErrClosed), fencedb.ErrRefused)

	// A fleet.
	number, err := fencedb.ShardOf("tenant/4711", 64)
	expect(number == 53 && err == nil)
	label, err := session.Locate(ctx, workers, 1, key)
	expect(label == "" && err == nil)
	gained, drained := make(chan *fencedb.Shard, 1), make(chan error, 1)
	var work fencedb.ShardWork = func(ctx context.Context, shard *fencedb.Shard) error {
		gained <- shard
		<-ctx.Done()
		drained <- shard.Transact(ctx, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "SELECT 1")
			return err
		})
		return nil
	}
	var fleet *fencedb.Fleet
	fleet, err = session.Join(ctx, workers, 1, work,
		[]fencedb.JoinOption{fencedb.WithDrain(time.Minute), fencedb.WithWarmup(0)}...)
	is(err, nil)
	shard := <-gained
	expect(shard.Number() == 0 && shard.Owner.Epoch() == 1 && shard.Context().Err() == nil)
	expect(len(fleet.Shards()) == 1 && fleet.Shards()[0] == 0)
	label, err = session.Locate(ctx, workers, 1, key)
	expect(label == "first" && err == nil)
	_, err = session.Join(ctx, workers, 3, nil)
	is(err, fencedb.ErrSetup)
	var actor *fencedb.Owner
	admitted, err := fleet.Admit(key, func(shard *fencedb.Shard) (err error) {
		actor, err = shard.Open(ctx, namespace, key+" actor")
		return err
	})
	expect(admitted && err == nil)
	idx, err := actor.Append(ctx, []byte("one"))
	expect(idx == 1 && err == nil)

	is(fleet.Leave(), nil)
	is(<-drained, nil)
	is(fleet.Wait(), nil)
	admitted, err = fleet.Admit(key, func(*fencedb.Shard) error { return os.ErrClosed })
	expect(!admitted && err == nil && len(fleet.Shards()) == 0)
	_, err = actor.Append(ctx, []byte("late"))
	is(err, fencedb.ErrRefused)
}

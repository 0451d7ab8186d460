// Uses what 0.6.0 added for pgx and slog, and passes on that release. Never adapt it to a later one.
package native_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"testing"
	"time"

	"fencedb"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
)

func TestWrittenFor060(t *testing.T) {
	// The two types are assignable both ways only while NativeTx has exactly these methods.
	type native = fencedb.NativeTx[pgconn.CommandTag, pgx.Row]
	type methods interface {
		Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
		QueryRow(context.Context, string, ...any) pgx.Row
		Commit(context.Context) error
		Rollback(context.Context) error
	}
	var _ methods = native(methods(nil))

	is := func(err, kind error) {
		if t.Helper(); !errors.Is(err, kind) {
			t.Fatalf("got %v, expected %v", err, kind)
		}
	}
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	is(err, nil)
	defer pool.Close()
	_, err = pool.Exec(ctx, "CREATE TABLE of_0_6_0(note text)")
	is(err, nil)
	session, err := fencedb.NewSession(ctx, stdlib.OpenDBFromPool(pool),
		fencedb.WithLease(time.Minute), fencedb.WithEventLogger(slog.Default()))
	is(err, nil)
	defer session.Close()
	owner, err := session.Acquire(ctx, "scene", "0.6.0 on pgx")
	is(err, nil)

	write := func(note string, result error) func(context.Context, pgx.Tx) error {
		return func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "INSERT INTO of_0_6_0 VALUES ($1)", note)
			return errors.Join(err, result)
		}
	}
	is(fencedb.Transact(ctx, owner, pool.Begin, write("owned", nil)), nil)
	undo := errors.New("the work fails")
	is(fencedb.Transact[pgconn.CommandTag, pgx.Row](ctx, owner, pool.Begin, write("undone", undo)),
		undo)
	_, err = pool.Exec(ctx, "SELECT fence.fence_depose('scene', '0.6.0 on pgx')")
	is(err, nil)
	is(fencedb.Transact(ctx, owner, pool.Begin, write("late", nil)), fencedb.ErrRefused)

	var notes string
	is(pool.QueryRow(ctx, "SELECT string_agg(note, ' ') FROM of_0_6_0").Scan(&notes), nil)
	if notes != "owned" {
		t.Fatalf("stored %q", notes)
	}
}

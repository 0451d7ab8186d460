package api

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"fencedb"
	"fencetests/pgx"
)

func (s scene) once(tick int64, work fencedb.Work) error {
	ran, err := s.Once(ctx, "scene", s.key, tick, work)
	s.Helper()
	s.equal(ran, true)
	return err
}

func (s scene) isDone(tick int64) {
	ran, err := s.Once(ctx, "scene", s.key, tick, func(context.Context, *fencedb.Owner) error {
		return nil
	})
	s.Helper()
	s.equal([]any{ran, err}, []any{false, nil})
}

func TestTheContextsEndAfterATransactionThatOutlastsTheJob(t *testing.T) {
	t.Parallel()
	s := open(t, brisk) // the contexts end a lease after the job
	var outer *sql.Tx
	var contexts []context.Context
	s.is(s.once(1, func(ctx context.Context, owner *fencedb.Owner) (err error) {
		contexts = []context.Context{ctx, owner.Context()}
		outer, err = s.db.BeginTx(owner.Context(), nil)
		s.is(err, nil)
		s.is(owner.Assert(ctx, outer), nil)
		if !sqlite { // the open one is not the last
			inner := s.begin()
			s.equal([]any{owner.Assert(ctx, inner), inner.Commit()}, []any{nil, nil})
		}
		return s.insert(outer)
	}), nil)

	s.equal([]any{contexts[0].Err(), contexts[1].Err(), outer.Commit()}, []any{nil, nil, nil})
	s.isDone(1)
	s.acquire()
	s.awaits(contexts[0].Done())
	s.awaits(contexts[1].Done())
}

func TestAJobThatStopsHalfwayLeavesItsTickOpen(t *testing.T) {
	s := open(t)
	once := func(ctx context.Context, work fencedb.Work) error {
		ran, err := s.Once(ctx, "scene", s.key, 1, work, fencedb.WithWait(0))
		s.equal(ran, true)
		return err
	}
	stopping, stop := context.WithCancel(ctx)
	defer stop()
	s.is(once(stopping, func(ctx context.Context, owner *fencedb.Owner) error {
		s.is(owner.Transact(stopping, func(*sql.Tx) error { stop(); return sql.ErrTxDone }),
			context.Canceled)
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

func TestAJobThatStopsAtTheEndOfItsLeaseLeavesItsTickOpen(t *testing.T) {
	s := open(t)
	s.is(s.once(1, func(context.Context, *fencedb.Owner) error {
		slept.Add(int64(time.Hour)) // the database still has it as the owner
		return nil
	}), fencedb.ErrRefused)

	s.is(s.once(1, func(context.Context, *fencedb.Owner) error { return nil }), nil)
}

func TestFinishFailsAfterACommitStatement(t *testing.T) {
	s := open(t)
	s.says(s.once(1, func(ctx context.Context, owner *fencedb.Owner) error {
		tx := s.begin()
		defer tx.Rollback()
		_, err := tx.Exec("COMMIT")
		s.equal([]any{err, owner.Finish(ctx, tx) != nil}, []any{nil, true})
		return nil
	}), "is not done")
}

func TestTheErrorOfAMarkInAnAbortedTransactionIsReturned(t *testing.T) {
	needsPostgreSQL(t)
	s := open(t)
	tx := s.begin()
	defer tx.Rollback()
	err := s.once(1, func(ctx context.Context, owner *fencedb.Owner) error {
		s.is(owner.Assert(ctx, tx), nil)
		_, _ = tx.Exec("SELECT 1 / 0")
		return nil
	})
	s.says(err, "is not done, because")
	s.says(err, "current transaction is aborted")
}

func TestFinishInATransactThatIsLeftOpenDoesNotCount(t *testing.T) {
	s := open(t)
	finished, returned := make(chan error), make(chan struct{})
	defer close(returned)
	s.says(s.once(1, func(ctx context.Context, owner *fencedb.Owner) error {
		go owner.Transact(ctx, func(tx *sql.Tx) error {
			finished <- owner.Finish(ctx, tx)
			<-returned
			return nil
		})
		return <-finished
	}), "is not done, because")
}

func TestAnOvertakenTickIsLogged(t *testing.T) {
	said := make(chan string, 9)
	s := open(t, fencedb.WithLogger(func(format string, values ...any) {
		said <- fmt.Sprintf(format, values...)
	}))
	s.is(s.once(-8, func(context.Context, *fencedb.Owner) error { return nil }), nil)
	s.isDone(-8)
	s.isDone(-9)

	s.equal(len(said), 1)
	s.equal(<-said,
		`fencedb: skipped tick -9 of "scene" "`+s.key+`", because the later tick -8 is done`)
}

func TestAJobOnAPgxpool(t *testing.T) {
	if sqlite {
		t.Skip("pgx is for PostgreSQL")
	}
	s := open(t)
	pool, err := pgx.NewPool(ctx, url)
	s.is(err, nil)
	defer pool.Close()
	job := func(tick int64, finishOn string, commit bool) error {
		return s.once(tick, func(ctx context.Context, owner *fencedb.Owner) error {
			tx, err := pool.Begin(ctx)
			s.is(err, nil)
			defer tx.Rollback(ctx)
			query, values, err := owner.Assertion()
			s.is(err, nil)
			_, err = tx.Exec(ctx, query, values...)
			s.is(err, nil)
			_, err = tx.Exec(ctx, "INSERT INTO work(key) VALUES ($1)", s.key)
			s.is(err, nil)
			if exec := tx.Exec; finishOn != "" {
				if finishOn == "pool" {
					exec = pool.Exec
				}
				err = owner.FinishWith(func(query string, values ...any) error {
					_, err := exec(ctx, query, values...)
					return err
				})
			}
			if err != nil || !commit {
				return err
			}
			return tx.Commit(ctx)
		})
	}

	s.says(job(1, "tx", false), "FinishWith")
	s.says(job(1, "pool", true), "25P01")
	s.is(job(1, "tx", true), nil)
	s.isDone(1)
	s.is(job(2, "", true), nil)
	s.isDone(2)
	s.equal(s.rows(), 2)
}

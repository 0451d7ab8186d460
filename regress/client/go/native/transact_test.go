package native

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"fencedb"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jackc/pgx/v5/tracelog"
)

func TestAStaleOwnerStoresNothingEvenInAnUnprotectedTable(t *testing.T) {
	s := open(t)
	owner := s.acquire()
	store := func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "INSERT INTO plain VALUES ($1)", s.key)
		return err
	}
	var successor *fencedb.Owner
	s.is(fencedb.Transact(ctx, owner, s.pool.Begin, func(ctx context.Context, tx pgx.Tx) error {
		successor = s.supersede(owner) // after the assertion, which only holds in its transaction
		return store(ctx, tx)
	}), fencedb.ErrRefused)
	s.is(owner.Err(), fencedb.ErrRefused)

	s.supersede(successor)
	err := fencedb.Transact(ctx, successor, s.pool.Begin, store)
	var refusal *fencedb.Error
	s.equal(errors.As(err, &refusal), s.rows("plain"))(true, 0)
	s.equal(refusal.Code, successor.Context().Err())("ZF001", context.Canceled)
}

func TestAJobThatCommitsAndReturnsNilIsDone(t *testing.T) {
	s := open(t)
	job := func(ctx context.Context, owner *fencedb.Owner) error {
		return fencedb.Transact(ctx, owner, s.pool.Begin, s.insert)
	}
	s.equal(s.once(1, job))(true, nil)
	s.equal(s.once(1, job))(false, nil)
	s.equal(s.rows("work"))(1)
}

func TestACaughtErrorKeepsAJobDueOnlyAfterFinish(t *testing.T) {
	s := open(t)
	job := func(finishes bool, result error) fencedb.Work {
		return func(ctx context.Context, owner *fencedb.Owner) error {
			s.is(fencedb.Transact(ctx, owner, s.pool.Begin, s.insertAnd(
				func(ctx context.Context, tx pgx.Tx) error {
					if finishes {
						s.is(owner.FinishWith(func(query string, values ...any) error {
							_, err := tx.Exec(ctx, query, values...)
							return err
						}), nil)
					}
					return result
				})), result)
			return nil
		}
	}
	_, err := s.once(1, job(true, os.ErrClosed))
	s.says(err, "is not done")
	s.equal(s.once(1, job(true, nil)))(true, nil)
	s.equal(s.once(1, job(true, nil)))(false, nil)
	s.equal(s.once(2, job(false, os.ErrClosed)))(true, nil)
	s.equal(s.once(2, job(false, nil)))(false, nil)
	s.equal(s.rows("work"))(1)
}

// Each ending must leave the same connection usable, and outside a transaction.
func TestItSucceedsOnlyIfItCommitted(t *testing.T) {
	s := open(t)
	owner, conn := s.acquire(), s.connect()
	ignoring := func(query string) work {
		return func(ctx context.Context, tx pgx.Tx) error { tx.Exec(ctx, query); return nil }
	}
	brief, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, one := range []struct {
		words  string
		ending work
	}{
		{"file already closed", func(context.Context, pgx.Tx) error { return os.ErrClosed }},
		{"stored: tx is closed", func(ctx context.Context, tx pgx.Tx) error { return tx.Rollback(ctx) }},
		{"work must leave its transaction open", ignoring("ROLLBACK")},
		{"has already ended", ignoring("ROLLBACK; BEGIN")},
		{"has already ended", ignoring("ROLLBACK AND CHAIN")},
		{"25P02", ignoring("SELECT 1/0")},
		{"context canceled", func(context.Context, pgx.Tx) error { cancel(); return nil }},
	} {
		s.says(fencedb.Transact(brief, owner, conn.Begin, s.insertAnd(one.ending)), one.words)
	}
	s.is(fencedb.Transact(ctx, owner, conn.Begin, s.insertAnd(
		func(context.Context, pgx.Tx) error { return owner.Release() })), fencedb.ErrRefused)

	s.is(fencedb.Transact(ctx, s.acquire(), conn.Begin, s.insert), nil)
	s.equal(s.rows("work"))(1)
}

func TestWorkThatCommitsAndClosesItsConnectionGetsAFinalError(t *testing.T) {
	s := open(t)
	err := fencedb.Transact(ctx, s.acquire(), s.pool.Begin, s.insertAnd(
		func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "COMMIT")
			s.is(err, nil)
			return tx.Conn().Close(ctx)
		}))
	s.says(err, "has already ended")
	s.equal(errors.Is(err, fencedb.ErrConnectionLost), s.rows("work"))(false, 1)
}

func TestAJobWhoseTransactionWasReplacedIsNotDone(t *testing.T) {
	s := open(t)
	_, err := s.once(1, func(ctx context.Context, owner *fencedb.Owner) error {
		return fencedb.Transact(ctx, owner, s.pool.Begin, s.insertAnd(
			func(ctx context.Context, tx pgx.Tx) error {
				exec := func(query string, values ...any) error {
					_, err := tx.Exec(ctx, query, values...)
					return err
				}
				s.is(exec("ROLLBACK; BEGIN"), nil)
				return owner.FinishWith(exec)
			}))
	})
	s.says(err, "has already ended")
	s.equal(s.once(1, func(context.Context, *fencedb.Owner) error { return nil }))(true, nil)
}

func TestAPanicOrGoexitRollsBack(t *testing.T) {
	s := open(t)
	owner, conn, ended := s.acquire(), s.connect(), make(chan any)
	for cause, end := range map[any]func(){"oops": func() { panic("oops") }, nil: runtime.Goexit} {
		go func() {
			defer func() { ended <- recover() }()
			fencedb.Transact(ctx, owner, conn.Begin, s.insertAnd(
				func(context.Context, pgx.Tx) error { end(); return nil }))
		}()
		s.equal(<-ended)(cause)
		s.equal(string(conn.PgConn().TxStatus()), s.rows("work"))("I", 0)
	}
}

func TestWrappedErrorsKeepTheirMeaning(t *testing.T) {
	s := open(t)
	owner := s.acquire()
	failing := func(query string) error {
		return fencedb.Transact(ctx, owner, s.pool.Begin, func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, query)
			return fmt.Errorf("billing: %w", err)
		})
	}
	var server *pgconn.PgError
	var refusal *fencedb.Error
	s.equal(errors.As(failing("SELECT 1/0"), &server))(true)
	s.equal(errors.As(failing("INSERT INTO work(key) VALUES ('other')"), &refusal))(true)
	s.equal(server.Code, refusal.Code, owner.Err())("22012", "ZF005", nil)
}

func TestASavepointIsRefused(t *testing.T) {
	s := open(t)
	outer, err := s.connect().Begin(ctx)
	s.is(err, nil)
	s.says(fencedb.Transact(ctx, s.acquire(), outer.Begin, func(context.Context, pgx.Tx) error {
		return errors.New("the work was called")
	}), "not a savepoint")
	s.is(outer.Commit(ctx), nil)
}

func TestBeginChoosesTheIsolationAndWorkMayUseSavepoints(t *testing.T) {
	s := open(t)
	begin := func(ctx context.Context) (pgx.Tx, error) {
		return s.pool.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.Serializable})
	}
	var level string
	s.is(fencedb.Transact(ctx, s.acquire(), begin, func(ctx context.Context, tx pgx.Tx) error {
		s.is(tx.QueryRow(ctx, "SHOW transaction_isolation").Scan(&level), nil)
		return pgx.BeginFunc(ctx, tx, func(inner pgx.Tx) error { return s.insert(ctx, inner) })
	}), nil)
	s.equal(level, s.rows("work"))("serializable", 1)
}

func TestALossOrADeadlineCancelsTheRunningStatement(t *testing.T) {
	s := open(t)
	hang := func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "SELECT pg_sleep(600)")
		return err
	}
	brief, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	owner := s.acquire()
	s.is(fencedb.Transact(brief, owner, s.pool.Begin, hang), context.DeadlineExceeded)

	time.AfterFunc(300*time.Millisecond, func() { owner.Release() })
	s.is(fencedb.Transact(ctx, owner, s.pool.Begin, hang), fencedb.ErrRefused)
}

func TestWorkThatHangsIsEvicted(t *testing.T) {
	s := open(t, fencedb.WithLease(time.Hour))
	owner := s.acquire()
	s.is(fencedb.Transact(ctx, owner, s.pool.Begin, s.insert), nil)
	update := func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "UPDATE work SET note = 'locked' WHERE key = $1", s.key)
		return err
	}
	s.is(fencedb.Transact(ctx, owner, s.pool.Begin, func(ctx context.Context, tx pgx.Tx) error {
		s.is(update(ctx, tx), nil)
		renewing := s.another(fencedb.WithLease(6 * time.Second))
		s.is(fencedb.Transact(ctx, renewing.supersede(owner), s.pool.Begin, update), nil)
		return nil
	}), fencedb.ErrRefused)
}

func TestABrokenConnectionMeansWhatItDoesForDatabaseSQL(t *testing.T) {
	s := open(t)
	owner := s.acquire()
	cutAt := func(text string) error {
		pool := s.faultyPool(text, func(conn net.Conn) { conn.Close() })
		return fencedb.Transact(ctx, owner, pool.Begin, s.insert)
	}
	s.is(cutAt("INSERT"), fencedb.ErrConnectionLost)
	s.is(cutAt("if_assigned"), fencedb.ErrConnectionLost)
	for _, repeatable := range []string{"begin", "SET TRANSACTION", "fence_assert"} {
		s.is(cutAt(repeatable), nil)
	}
	s.equal(s.rows("work"))(3)
	s.is(cutAt("commit"), fencedb.ErrUnknownOutcome)
}

// The race detector sees if the rollback overlaps the call that was given up.
func TestALossEndsTheWaitForASilentConnection(t *testing.T) {
	s := open(t)
	for text, kind := range map[string]error{"begin": fencedb.ErrRefused,
		"fence_assert": fencedb.ErrRefused, "if_assigned": fencedb.ErrRefused,
		"commit": fencedb.ErrUnknownOutcome} {
		s.key = fmt.Sprint(t.Name(), len(text))
		owner := s.acquire()
		pool := s.faultyPool(text, func(net.Conn) { owner.Release() })
		s.is(fencedb.Transact(ctx, owner, pool.Begin, s.insert), kind)
		s.equal(s.rows("work"))(0)
	}
}

func TestAReadOnlyConnectionLeavesAPoolOfItsOwn(t *testing.T) {
	s := open(t)
	const readOnly = "SET default_transaction_read_only = on"
	owner, pool, conn := s.acquire(), s.newPool(func(*pgx.ConnConfig) {}), s.connect()
	_, err := pool.Exec(ctx, readOnly)
	s.is(err, nil)
	s.is(fencedb.Transact(ctx, owner, pool.Begin, s.insert), nil)

	_, err = conn.Exec(ctx, readOnly)
	s.is(err, nil)
	s.says(fencedb.Transact(ctx, owner, conn.Begin, s.insert), "25006")
}

func TestTransactionsAreProgress(t *testing.T) {
	const limit = 4 * time.Second
	s := open(t, fencedb.WithLease(limit), fencedb.WithMaxStall(limit))
	owner := s.acquire()
	for end := time.Now().Add(2 * limit); time.Now().Before(end); {
		s.is(fencedb.Transact(ctx, owner, s.pool.Begin, s.insert), nil)
		time.Sleep(200 * time.Millisecond)
	}
}

func TestAShardWritesWhileItDrains(t *testing.T) {
	s := open(t, fencedb.WithLease(10*time.Second))
	member, leave := context.WithCancel(ctx)
	defer leave()
	results := make(chan error, 1)
	fleet, err := s.Join(member, "drains", 1, func(ctx context.Context, shard *fencedb.Shard) error {
		leave()
		<-ctx.Done()
		results <- fencedb.Transact(ctx, shard.Owner, s.pool.Begin,
			func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, "INSERT INTO plain VALUES ($1)", s.key)
				return err
			})
		return nil
	})
	s.is(err, nil)
	s.equal(fleet.Wait(), <-results, s.rows("plain"))(nil, nil, 1)
}

func TestTheWriterReachesTheServerButNoTracerInEveryMode(t *testing.T) {
	s := open(t)
	var writers []string
	var mu sync.Mutex
	var said strings.Builder
	log := func(_ context.Context, _ tracelog.LogLevel, _ string, data map[string]any) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintf(&said, "%+v %#v\n", data, data)
	}
	count := func(words string) int {
		mu.Lock()
		defer mu.Unlock()
		return strings.Count(said.String(), words)
	}
	for mode := pgx.QueryExecModeCacheStatement; mode <= pgx.QueryExecModeSimpleProtocol; mode++ {
		pool := s.newPool(func(config *pgx.ConnConfig) {
			config.DefaultQueryExecMode = mode
			config.Tracer = &tracelog.TraceLog{Logger: tracelog.LoggerFunc(log),
				LogLevel: tracelog.LogLevelTrace}
		})
		session, err := fencedb.NewSession(ctx, stdlib.OpenDBFromPool(pool),
			fencedb.WithLease(3*time.Second))
		s.is(err, nil)
		s.Cleanup(func() { session.Close() })
		s.Session, s.key = session, fmt.Sprint(t.Name(), mode)
		owner := s.acquire()
		writers = append(writers, owner.Writer())
		s.is(fencedb.Transact(ctx, owner, pool.Begin, s.insert), nil)
		s.is(owner.Put(ctx, "name", nil), nil)
		for renewals := count("fence_renew_many"); count("fence_renew_many") == renewals; {
			s.is(owner.Sleep(ctx, 20*time.Millisecond), nil)
		}
		s.equal(owner.Release(), s.rows("work"))(nil, 1)
	}
	s.equal(count("fence_assert") > 0, count("SQLSTATE"), count("PgError"))(true, 0, 0)
	for _, writer := range writers {
		s.equal(count(writer))(0)
	}
}

func TestRefusedLoginsOfAnotherPoolEndALeaderAndAMember(t *testing.T) {
	const lease = 600 * time.Millisecond
	s := open(t, fencedb.WithLease(lease))
	refused := s.newPool(func(config *pgx.ConnConfig) { config.Database = "missing" })
	store := func(ctx context.Context, owner *fencedb.Owner) error {
		return fencedb.Transact(ctx, owner, refused.Begin, s.insert)
	}
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	began := time.Now()
	fleet, err := s.Join(limited, "locked_out", 1,
		func(ctx context.Context, shard *fencedb.Shard) error { return store(ctx, shard.Owner) })
	s.is(err, nil)
	s.says(s.Lead(limited, "scene", s.key, store, fencedb.WithRetry()), "refused for ten leases")
	s.equal(time.Since(began) >= 10*lease)(true)
	s.says(fleet.Wait(), "refused for ten leases")

	accepted := false // a login that is accepted starts the count again
	s.is(s.Lead(limited, "scene", s.key, func(ctx context.Context, owner *fencedb.Owner) error {
		if !accepted {
			if err := fencedb.Transact(ctx, owner, s.pool.Begin, s.insert); err != nil {
				return err
			}
			accepted = true
			return store(ctx, owner)
		}
		return nil
	}), nil)
}

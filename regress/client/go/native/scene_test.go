// fencedb.Transact on pgx 5. ../test_native.py sets DATABASE_URL to a database that has the
// protected table work, and the unprotected table plain.
package native

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"fencedb"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
)

var (
	ctx = context.Background()
	url = os.Getenv("DATABASE_URL")
)

type work = func(context.Context, pgx.Tx) error

// scene has a session and its transactions on one pool.
type scene struct {
	*testing.T
	*fencedb.Session
	pool *pgxpool.Pool
	key  string
}

func open(t *testing.T, options ...fencedb.SessionOption) scene {
	t.Parallel()
	return scene{T: t, key: t.Name()}.another(options...)
}

// another returns the scene with a new pool and session.
func (s scene) another(options ...fencedb.SessionOption) scene {
	s.pool = s.newPool(func(*pgx.ConnConfig) {})
	var err error
	s.Session, err = fencedb.NewSession(ctx, stdlib.OpenDBFromPool(s.pool),
		append(options, fencedb.WithLogger(func(string, ...any) {}))...)
	s.is(err, nil)
	s.Cleanup(func() { s.Close() })
	return s
}

// newPool returns a pool whose Close would hang if a transaction were left open.
func (s scene) newPool(change func(*pgx.ConnConfig)) *pgxpool.Pool {
	config, err := pgxpool.ParseConfig(url + "&pool_max_conns=4")
	s.is(err, nil)
	change(config.ConnConfig)
	pool, err := pgxpool.NewWithConfig(ctx, config)
	s.is(err, nil)
	s.Cleanup(pool.Close)
	return pool
}

func (s scene) connect() *pgx.Conn {
	conn, err := pgx.Connect(ctx, url)
	s.is(err, nil)
	s.Cleanup(func() { conn.Close(ctx) })
	return conn
}

// faultyPool calls fault in place of sending the first request that has this text.
func (s scene) faultyPool(text string, fault func(net.Conn)) *pgxpool.Pool {
	var spent atomic.Bool
	return s.newPool(func(config *pgx.ConnConfig) {
		dial := config.DialFunc
		config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return faultyConn{conn, text, &spent, fault}, err
		}
	})
}

type faultyConn struct {
	net.Conn
	text  string
	spent *atomic.Bool
	fault func(net.Conn)
}

func (c faultyConn) Write(request []byte) (int, error) {
	if !bytes.Contains(request, []byte(c.text)) || c.spent.Swap(true) {
		return c.Conn.Write(request)
	}
	c.fault(c.Conn)
	return len(request), nil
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

func (s scene) equal(found ...any) func(expected ...any) {
	return func(expected ...any) {
		if s.Helper(); fmt.Sprintln(found...) != fmt.Sprintln(expected...) {
			s.Fatalf("got %v, expected %v", found, expected)
		}
	}
}

func (s scene) acquire() *fencedb.Owner {
	owner, err := s.Acquire(ctx, "scene", s.key, fencedb.WithWait(0))
	s.Helper()
	s.is(err, nil)
	return owner
}

// supersede gives the key to a new owner, of which the old one knows nothing.
func (s scene) supersede(owner *fencedb.Owner) *fencedb.Owner {
	successor, err := s.Claim(ctx, "scene", s.key, owner.Epoch()+1)
	s.Helper()
	s.is(err, nil)
	return successor
}

func (s scene) insert(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, "INSERT INTO work(key) VALUES ($1)", s.key)
	return err
}

// insertAnd returns work that stores a row, and goes on with rest.
func (s scene) insertAnd(rest work) work {
	return func(ctx context.Context, tx pgx.Tx) error {
		s.is(s.insert(ctx, tx), nil)
		return rest(ctx, tx)
	}
}

func (s scene) rows(table string) (count int) {
	s.is(s.pool.QueryRow(ctx, "SELECT count(*) FROM "+table+" WHERE key = $1", s.key).
		Scan(&count), nil)
	return count
}

// once returns whether a tick's work was called, and the error.
func (s scene) once(tick int64, work fencedb.Work) (bool, error) {
	return s.Once(ctx, "scene", s.key, tick, work)
}

// Package fencedb owns keys in a PostgreSQL or SQLite database that has Fence. The database
// refuses the writes of a process that has lost its key, in the transaction that would have
// stored them.
//
// A process makes one Session on its *sql.DB, and gets an Owner from it for each key.
package fencedb

import (
	"context"
	"database/sql"
	_ "embed"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"
)

//go:embed fence.sql
var sqlEdition string

// SQLEdition returns the script that installs or upgrades Fence on a managed PostgreSQL server.
// It is one statement.
func SQLEdition() string { return sqlEdition }

// Session renews the leases of any number of keys. It reserves one connection of the pool for
// that, and borrows others for the length of a call. It is safe for concurrent use.
type Session struct {
	db    *sql.DB
	lease time.Duration
	label string
	logf  func(format string, values ...any)

	sqlite        bool
	campaigns     bool // false for a database of Fence 0.2.0
	readCommitted bool // the server's default isolation level is READ COMMITTED

	ctx      context.Context // ends with Close
	stop     context.CancelFunc
	stopped  chan struct{} // closed when the keeper has returned its connection
	renewing sync.Mutex    // held by the keeper during a renewal; see letKeeperFirst

	mu     sync.Mutex
	owners map[*Owner]struct{} // nil after Close
}

// SessionOption configures a Session.
type SessionOption func(*Session)

// WithLease sets how long other processes are kept out after each renewal: 100 ms to 24 h. The
// default is 30 s.
func WithLease(lease time.Duration) SessionOption { return func(s *Session) { s.lease = lease } }

// WithLabel names this process in fence_candidates, in up to 255 bytes. The default is host:pid.
func WithLabel(label string) SessionOption { return func(s *Session) { s.label = label } }

// WithLogger sets where losses, failed renewals and long waits are logged. The default is log.Printf.
func WithLogger(logf func(format string, values ...any)) SessionOption {
	return func(s *Session) { s.logf = logf }
}

// NewSession connects, and starts renewing in the background. ctx limits only this call. The error
// is ErrSetup if the database has no Fence or is read-only, or the pool has only one connection.
func NewSession(ctx context.Context, db *sql.DB, options ...SessionOption) (*Session, error) {
	host, _ := os.Hostname()
	s := &Session{db: db, lease: 30 * time.Second, label: fmt.Sprintf("%s:%d", host, os.Getpid()),
		logf: log.Printf, readCommitted: true, stopped: make(chan struct{}), owners: map[*Owner]struct{}{}}
	for _, option := range options {
		option(s)
	}
	if s.lease < 100*time.Millisecond || s.lease > 24*time.Hour {
		return nil, failure(nil, "the lease must be 100ms to 24h, not %v", s.lease)
	}
	if db.Stats().MaxOpenConnections == 1 {
		return nil, failure(ErrSetup, "a session reserves a connection, so SetMaxOpenConns must allow two")
	}
	if err := s.inspect(ctx); err != nil {
		return nil, err
	}
	conn, err := s.reserve(ctx, s.timeout())
	if err != nil {
		return nil, err
	}
	s.ctx, s.stop = context.WithCancel(context.Background())
	go s.keep(conn)
	return s, nil
}

// inspect finds out which engine and which Fence the pool leads to.
func (s *Session) inspect(ctx context.Context) error {
	const functions = `SELECT count(DISTINCT name) FROM %s WHERE name IN ('fence_acquire', 'fence_campaign')`
	// PostgreSQL's form comes first, because only PostgreSQL would log the other one's failure.
	found, err := ask[string](ctx, s, nil, `SELECT current_setting('transaction_read_only') || ',' ||
		current_setting('default_transaction_isolation')`)
	s.sqlite = err != nil && strings.Contains(err.Error(), "no such function")
	catalog, advice := "pragma_function_list", "load its extension on every connection"
	if !s.sqlite {
		if err != nil {
			return err
		} else if strings.HasPrefix(found, "on,") {
			return failure(ErrSetup, "the connection is read-only; connect to the primary")
		}
		s.readCommitted = strings.HasSuffix(found, ",read committed")
		catalog = `(SELECT proname FROM pg_proc WHERE pronamespace = to_regnamespace('fence')) AS found(name)`
		advice = "run CREATE EXTENSION fence, or on a managed server the SQL of fencedb.SQLEdition()"
	} else if file, _ := ask[string](ctx, s, nil, "SELECT file FROM pragma_database_list WHERE seq = 0"); file == "" {
		return failure(ErrSetup, "a session needs two connections to one database; open a file")
	}
	count, err := ask[int](ctx, s, nil, fmt.Sprintf(functions, catalog))
	if err == nil && count == 0 {
		return failure(ErrSetup, "this database does not have Fence 0.2 or later; %s", advice)
	}
	if s.campaigns = count == 2; s.campaigns && s.sqlite { // the file may be older than the library
		s.campaigns, err = ask[bool](ctx, s, nil, "SELECT coalesce(json_extract(fence_capabilities(), '$.format') + 0 >= 6, 1)")
	}
	return err
}

// Close releases every key, ends every wait, and returns the reserved connection to the pool. If
// the database does not answer, it returns that error and leaves the remaining leases to expire.
func (s *Session) Close() (err error) {
	s.mu.Lock()
	owners := s.owners
	s.owners = nil
	s.mu.Unlock()
	for owner := range owners {
		if errors.Is(err, ErrConnectionLost) {
			owner.end(errReleased)
		} else if failed := owner.Release(); failed != nil {
			err = failed
		}
	}
	s.stop()
	<-s.stopped
	return err
}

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
	"reflect"
	"sync"
	"sync/atomic"
	"time"
)

//go:embed fence.sql
var sqlEdition string

// SQLEdition returns the script that installs or upgrades Fence on a managed PostgreSQL server.
// It is one statement.
func SQLEdition() string { return sqlEdition }

// Session renews the leases of any number of keys. It reserves one connection of the pool for
// that. Its calls borrow one more, or as many as WithMaxConnections allows, and each transaction
// borrows its own. It is safe for concurrent use.
type Session struct {
	db       *sql.DB
	lease    time.Duration
	deadline time.Duration // see callDeadline
	label    string
	logger   EventLogger
	lazy     bool

	maxStall  time.Duration // 0 without WithMaxStall
	warnAfter time.Duration // without progress; only the renewal uses it

	server
	connected chan struct{} // closed when server is known
	route     route
	late      lateDials
	outage    outage

	failoverWait failoverWait
	workRefused  atomic.Pointer[instant] // see noteLoginOfWork

	maxConnections int           // 0 without WithMaxConnections
	turns          chan struct{} // has an element for each call that uses the pool
	toldOfQueue    atomic.Bool

	idleAreHidden atomic.Bool // see connection_pool.go

	ctx      context.Context // ends with Close
	stop     context.CancelFunc
	stopped  chan struct{} // closed when the renewal has returned its connection
	renewing sync.Mutex    // held during a renewal; see letRenewalFirst
	hurried  chan struct{} // see hurry

	diagnosing sync.Mutex
	diagnoses  chan diagnosis // for the reserved connection; see diagnose

	mu       sync.Mutex
	owners   map[*Owner]struct{} // nil after Close
	holders  map[name]*Owner     // the latest of owners for each key
	queues   map[name]map[schedule]*queue
	fleets   map[*Fleet]struct{} // nil after Close
	releases []*queuedRelease    // repeatReleases is sending the first one
}

// SessionOption configures a Session.
type SessionOption func(*Session)

// WithLease sets how long other processes are kept out after each renewal: 100 ms to 24 h. The
// default is 30 s.
func WithLease(lease time.Duration) SessionOption { return func(s *Session) { s.lease = lease } }

// WithLabel names this process in fence_candidates, in up to 255 bytes. The default is host:pid.
func WithLabel(label string) SessionOption { return func(s *Session) { s.label = label } }

// WithLazyConnect leaves connecting, and its errors, to the first call that needs the database. By
// default, NewSession connects.
//
// Lead then waits for a database that is down. Acquire and Once wait for it only if WithWait or a
// deadline limits them. Otherwise they fail, so that a mistyped address is reported.
func WithLazyConnect() SessionOption { return func(s *Session) { s.lazy = true } }

// NewSession connects, and starts renewing in the background. ctx limits only this call. The error
// is ErrSetup if the database has no Fence, has one older than 0.4.0 or is read-only, or after
// SetMaxOpenConns(1). It cannot see the size of a pgxpool, so with one that is too small, a later
// call times out and names it.
func NewSession(ctx context.Context, db *sql.DB, options ...SessionOption) (*Session, error) {
	host, _ := os.Hostname()
	s := &Session{db: db, lease: 30 * time.Second, label: fmt.Sprintf("%s:%d", host, os.Getpid()),
		logger: textLogger(log.Printf), connected: make(chan struct{}), route: route{down: true},
		late:    lateDials{arrivals: make(chan *sql.Conn)},
		stopped: make(chan struct{}), owners: map[*Owner]struct{}{}, fleets: map[*Fleet]struct{}{},
		holders: map[name]*Owner{}, queues: map[name]map[schedule]*queue{},
		diagnoses: make(chan diagnosis), hurried: make(chan struct{}, 1)}
	for _, option := range options {
		option(s)
	}
	if logger := reflect.ValueOf(s.logger); s.logger == nil ||
		logger.Kind() == reflect.Pointer && logger.IsNil() {
		return nil, failure(nil, "WithEventLogger needs a logger, not nil")
	} else if s.lease < 100*time.Millisecond || s.lease > 24*time.Hour {
		return nil, failure(nil, "the lease must be 100ms to 24h, not %v", s.lease)
	} else if s.maxStall != 0 && s.maxStall < s.lease {
		return nil, failure(nil, "WithMaxStall must be at least the lease of %v, not %v", s.lease,
			s.maxStall)
	} else if s.maxConnections != 0 && s.maxConnections < 3 {
		return nil, failure(nil, "WithMaxConnections must be at least 3, not %d", s.maxConnections)
	}
	s.turns = make(chan struct{}, max(s.maxConnections-1, 1))
	s.deadline, s.warnAfter = callDeadline(s.lease), 10*s.lease
	if db.Stats().MaxOpenConnections == 1 {
		return nil, failure(ErrSetup,
			"a session reserves a connection, so SetMaxOpenConns must allow two")
	}
	s.ctx, s.stop = context.WithCancel(context.Background())
	var conn *sql.Conn
	if !s.lazy {
		err := s.reach(ctx, nil)
		if err == nil {
			conn, err = s.reserve(ctx, s.deadline)
		}
		if err != nil {
			s.stop()
			return nil, err
		}
	}
	go s.renewUntilClose(conn)
	return s, nil
}

// Close releases every key, ends every wait, and returns the reserved connection to the pool. If
// the database does not answer, it returns that error and leaves the remaining leases to expire.
// Its fleets drain and leave first.
func (s *Session) Close() (err error) {
	s.mu.Lock()
	fleets := s.fleets
	s.fleets = nil
	s.mu.Unlock()
	for fleet := range fleets {
		fleet.leave()
	}
	for fleet := range fleets {
		if <-fleet.left; fleet.silent.Load() {
			err = errSilent
		}
	}
	s.mu.Lock()
	owners := s.owners
	s.owners = nil
	s.mu.Unlock()
	for owner := range owners {
		if errors.Is(err, ErrConnectionLost) {
			owner.end(errReleased)
			owner.logNotReleased(err)
		} else if failed := owner.Release(); failed != nil {
			err = failed
		}
	}
	if err == nil { // otherwise an attempt has only just failed
		s.flushReleases()
	}
	s.stop()
	s.abandonReleases()
	<-s.stopped
	return err
}

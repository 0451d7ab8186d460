package fencedb // Finding the primary, and checking that it has Fence.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// route keeps a session's calls away from a database that does not answer. They all wait for one
// attempt to reach it, where each would otherwise open a connection of its own.
type route struct {
	mu        sync.Mutex
	down      bool // also before the first connection
	pause     time.Duration
	notBefore time.Time
	attempt   *attempt
	refused   *instant     // since when each attempt has been a refused login
	restored  atomic.Int64 // counts the attempts that have succeeded
}

type attempt struct {
	done chan struct{}
	err  error
}

// suspect marks the route as down if err says that the pool may not lead to the primary, and
// returns whether it does say so.
func (s *Session) suspect(err error) bool {
	if !isBroken(err) && !isReadOnly(err) {
		return false
	}
	s.route.mu.Lock()
	defer s.route.mu.Unlock()
	s.route.down = true
	return true
}

func (s *Session) isUnreachable() bool {
	s.route.mu.Lock()
	defer s.route.mu.Unlock()
	return s.route.down
}

// isLockedOut ends leaders, members and waits, because some programs get a new password only by a
// restart.
func (s *Session) isLockedOut() bool {
	s.route.mu.Lock()
	defer s.route.mu.Unlock()
	return s.route.refused != nil && s.route.refused.elapsed() >= refusalLimit(s.lease)
}

// noteLoginOfWork takes the result of a pool that may not be the session's. Its logins can be
// refused while the session's own connections last, so the route would never notice.
func (s *Session) noteLoginOfWork(err error) {
	if at := now(); errors.Is(err, errRefusedLogin) {
		s.workRefused.CompareAndSwap(nil, &at)
	} else {
		s.workRefused.Store(nil)
	}
}

// isWorkLockedOut is isLockedOut for that pool, and for work that has ended with err.
func (s *Session) isWorkLockedOut(err error) bool {
	since := s.workRefused.Load()
	return errors.Is(err, errRefusedLogin) && since != nil && since.elapsed() >= refusalLimit(s.lease)
}

// reach returns nil at once unless the route is down. Then it waits for the next attempt's result.
func (s *Session) reach(ctx context.Context, lost <-chan struct{}) error {
	r := &s.route
	r.mu.Lock()
	if r.down && r.attempt == nil {
		r.attempt = &attempt{done: make(chan struct{})}
		go s.try(r.attempt, r.notBefore)
	}
	next := r.attempt
	r.mu.Unlock()
	if next == nil {
		return nil
	}
	select {
	case <-next.done:
		return next.err
	case <-ctx.Done():
		return ctx.Err()
	case <-lost:
		return errSilent
	}
}

func (s *Session) try(a *attempt, notBefore time.Time) {
	time.Sleep(time.Until(notBefore))
	found, err := server{}, errNoneFree
	if !s.late.holdBack() || s.db.Stats().Idle > 0 {
		found, err = s.findPrimary()
	}
	if err == nil && !isClosed(s.connected) {
		err = s.inspect(found)
	}
	if err == nil {
		s.late.settle(s.deadline)
		s.outage.mu.Lock()
		s.outage.host = found.host
		s.outage.mu.Unlock()
	}
	r, urgent, ended := &s.route, s.isUrgent(), now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !errors.Is(err, errRefusedLogin) {
		r.refused = nil
	} else if r.refused == nil {
		r.refused = &ended
	}
	if r.down = err != nil; err == nil {
		r.pause = 0
		r.restored.Add(1)
	} else if r.pause = connectPause(r.pause); urgent { // a lease cannot wait long
		r.pause = min(r.pause, renewalPause(s.lease))
	}
	r.notBefore, r.attempt, a.err = time.Now().Add(r.pause), nil, err
	close(a.done)
}

// isUrgent tells whether a lease depends on reaching the database soon.
func (s *Session) isUrgent() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	urgent := len(s.owners) > 0
	for _, pending := range s.releases {
		urgent = urgent || pending.owner != nil && pending.owner.mayClaim()
	}
	return urgent
}

// checked is the result of checkConnection.
type checked struct {
	found server
	err   error
	taken bool // the pool gave a connection
}

// findPrimary checks one idle connection of the pool, then all the others, and then a new one. The
// idle ones may all be silent, so it does not wait for them to fail.
func (s *Session) findPrimary() (server, error) {
	results, done := make(chan checked), make(chan struct{})
	defer close(done)
	for round, pending := 0, 0; ; round++ {
		count := s.toCheck(round, pending)
		if count == 0 {
			last := s.checkConnection()
			return last.found, last.err
		}
		for pending += count; count > 0; count-- {
			go func() {
				select {
				case results <- s.checkConnection():
				case <-done:
				}
			}()
		}
		for roundEnd, waits := time.After(s.lease/40), true; waits && pending > 0; {
			select {
			case one := <-results:
				// Another pool fails only after it has tried a new connection.
				if pending--; one.err == nil || !one.taken && s.idleAreHidden.Load() {
					return one.found, one.err
				}
			case <-roundEnd:
				waits = false
			}
		}
	}
}

// toCheck is the number of idle connections for that round of findPrimary, in which `pending` have
// not answered yet. Hidden ones are counted by trying: up to 63, while some are silent.
func (s *Session) toCheck(round, pending int) int {
	hidden, idle := s.idleAreHidden.Load(), s.idle()
	switch {
	case hidden && (1<<round <= idle || pending > 0 && round < 6):
		return 1 << round
	case round == 0 && idle > 0:
		return 1
	case round == 1:
		return idle
	}
	return 0
}

// checkConnection discards a connection that does not lead to a primary.
func (s *Session) checkConnection() checked {
	var taken atomic.Bool
	check := func(ctx context.Context) (server, error) {
		conn, err := s.dial(ctx)
		if isReadOnly(err) { // found by target_session_attrs
			return server{}, s.onlyStandbys(err)
		} else if err != nil {
			return server{}, err
		}
		taken.Store(true)
		defer s.putBack(conn)
		found, err := askServer(ctx, conn)
		if isBroken(err) || isReadOnly(err) || err != nil && ctx.Err() != nil {
			s.discard(conn, isReadOnly(err))
		}
		return found, err
	}
	found, err := timed(context.Background(), s.deadline, nil, check)
	if err == errSilent && !taken.Load() {
		err = errNoneFree
	}
	return checked{found, err, taken.Load()}
}

// onlyStandbys keeps the driver's words, which say why the other hosts have failed.
func (s *Session) onlyStandbys(err error) error {
	if isBroken(err) && isClosed(s.connected) {
		return asConnectionLost(err)
	}
	return inWords(errReadOnly, ": %s", without("", err))
}

// server is what a connection leads to.
type server struct {
	sqlite        bool
	distributed   bool   // Citus forwards only plain calls.
	readCommitted bool   // transactions are at READ COMMITTED by default
	host          string // its own address and port; empty on a Unix socket
	role          string // Behind a pooler, it may differ from the login.
}

// askServer uses PostgreSQL's form, because only PostgreSQL would log the other one's failure.
func askServer(ctx context.Context, conn *sql.Conn) (found server, err error) {
	var readOnly, isolation, address, port string
	err = conn.QueryRowContext(ctx, found.onPrimary("SELECT current_setting('transaction_read_only'),"+
		" current_setting('default_transaction_isolation'),"+
		" concat(host(inet_server_addr())), concat(inet_server_port()), ("+isDistributed+"),"+
		" concat(current_user)")).
		Scan(&readOnly, &isolation, &address, &port, &found.distributed, &found.role)
	if err != nil && strings.Contains(err.Error(), `near "SHARE": syntax error`) {
		return server{sqlite: true, readCommitted: true}, nil
	} else if readOnly == "on" {
		err = errReadOnly
	}
	if found.readCommitted = isolation == "read committed"; address != "" {
		found.host = net.JoinHostPort(address, port)
	}
	return found, lostIfStuck(err)
}

// lookUp runs a query whether or not there is an outage.
func lookUp[T any](s *Session, query string) (T, error) {
	return timed(context.Background(), s.deadline, nil, func(ctx context.Context) (T, error) {
		return value[T](ctx, s, s.db, s.onPrimary(query))
	})
}

// inspect completes the first connection. No call reads s.server before it has succeeded.
func (s *Session) inspect(found server) error {
	if s.server = found; s.sqlite {
		s.turns = make(chan struct{}, math.MaxInt32) // A file has no connections to run out of.
		file, err := lookUp[string](s, "SELECT file FROM pragma_database_list WHERE seq = 0")
		if err != nil {
			return err
		} else if file == "" {
			return failure(ErrSetup, "a session needs two connections to one database; open a file")
		}
	}
	err := s.checkInstallation()
	if err == nil {
		close(s.connected)
	}
	return err
}

// checkInstallation looks for fence_version, which every release has, and for fence_once, which
// came with 0.4.0. It reads PostgreSQL's catalog, because an older schema may refuse every call.
func (s *Session) checkInstallation() error {
	catalog := "(SELECT proname FROM pg_proc WHERE pronamespace = to_regnamespace('fence')) f(name)"
	advice := "check the database's name; to add Fence, run CREATE EXTENSION fence or" +
		" `fence install` as a superuser; on a managed server, run `fence install --edition sql`" +
		" or the SQL of fencedb.SQLEdition()"
	if s.sqlite {
		catalog, advice = "pragma_function_list", "load its extension on every connection"
	}
	count, err := lookUp[int](s, fmt.Sprintf("SELECT count(DISTINCT name) FROM %s"+
		" WHERE name IN ('fence_version', 'fence_once')", catalog))
	if err == nil && count == 0 {
		return failure(ErrSetup, "Fence is not installed in this database; %s", advice)
	}
	supported := count == 2
	if supported && s.sqlite { // The file may be older than the library.
		supported, err = lookUp[bool](s,
			"SELECT coalesce(json_extract(fence_capabilities(), '$.format') + 0 >= 7, 1)")
	}
	if err == nil && !supported {
		return errTooOld
	}
	return err
}

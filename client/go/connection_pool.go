package fencedb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"net"
	"reflect"
	"sync/atomic"
	"time"
)

// The connections of a *sql.DB may belong to another pool, as with pgx's OpenDBFromPool. Then
// Stats knows neither the idle ones nor the limit, and closing a connection only hands it back.

// borrow asks the pool for a connection, and returns it there unless it is received before ctx
// ends. It does not wait, because lib/pq may stay blocked.
func (s *Session) borrow(ctx context.Context) (<-chan *sql.Conn, <-chan error) {
	found, failed := make(chan *sql.Conn), make(chan error, 1)
	go func() {
		conn, err := s.db.Conn(ctx)
		if err != nil {
			failed <- err
			return
		}
		select {
		case found <- conn:
		case <-ctx.Done():
			conn.Close()
		}
	}()
	return found, failed
}

// reserve takes a connection from the pool.
func (s *Session) reserve(ctx context.Context, timeout time.Duration) (*sql.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := s.reach(ctx, nil)
	if err == nil {
		found, failed := s.borrow(ctx)
		select {
		case conn := <-found:
			return conn, nil
		case err = <-failed:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	err = failure(ErrConnectionLost, "the pool gave no connection within %v: %v", timeout, err)
	s.suspect(err)
	return nil, err
}

// discard takes a connection out of the pool for good. answers says that it leads to a PostgreSQL
// server that has just answered.
func (s *Session) discard(conn *sql.Conn, answers bool) {
	if answers { // another pool ignores ErrBadConn, but cannot reuse a connection in a transaction
		ctx, cancel := context.WithTimeout(context.Background(), s.timeout())
		defer cancel()
		_, _ = conn.ExecContext(ctx, "BEGIN")
	}
	_ = conn.Raw(func(raw any) error {
		closeAbandoned(raw)
		return driver.ErrBadConn
	})
}

// closeAbandoned closes the socket of a connection that pgx has given up. pgx would wait 15 s for
// a silent one to end, while a full pgxpool cannot replace it. These are public methods, but
// only reflection can call them without importing their types.
func closeAbandoned(raw any) {
	for _, name := range []string{"Conn", "PgConn"} {
		method := reflect.ValueOf(raw).MethodByName(name)
		if !method.IsValid() || method.Type().NumIn() != 0 || method.Type().NumOut() != 1 {
			return
		}
		if raw = method.Call(nil)[0].Interface(); raw == nil {
			return
		}
	}
	if pg, ok := raw.(interface {
		IsClosed() bool
		Conn() net.Conn
	}); ok && pg.IsClosed() {
		pg.Conn().Close()
	}
}

// giveBack also finds out whether database/sql keeps idle connections itself.
func (s *Session) giveBack(conn *sql.Conn) {
	before := s.db.Stats()
	if conn.Close() == nil {
		after := s.db.Stats()
		s.idleAreHidden.Store(after.Idle == 0 && after.MaxIdleClosed > before.MaxIdleClosed)
	}
}

// idle is the number of idle connections, or a guess if they are hidden.
func (s *Session) idle() int {
	if s.idleAreHidden.Load() {
		return 4
	}
	return s.db.Stats().Idle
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
		for patience, waits := time.After(s.lease/40), true; waits && pending > 0; {
			select {
			case one := <-results:
				// Another pool fails only after it has tried a new connection.
				if pending--; one.err == nil || !one.taken && s.idleAreHidden.Load() {
					return one.found, one.err
				}
			case <-patience:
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
		conn, err := s.db.Conn(ctx)
		if isReadOnly(err) { // found by target_session_attrs
			return server{}, errReadOnly
		} else if err != nil {
			return server{}, err
		}
		taken.Store(true)
		defer s.giveBack(conn)
		found, err := askServer(ctx, conn)
		if isBroken(err) || isReadOnly(err) || err != nil && ctx.Err() != nil {
			s.discard(conn, isReadOnly(err))
		}
		return found, err
	}
	found, err := timed(context.Background(), s.timeout(), nil, check)
	if err == errSilent && !taken.Load() {
		err = errNoneFree
	}
	return checked{found, err, taken.Load()}
}

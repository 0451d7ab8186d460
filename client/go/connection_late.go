package fencedb // Connections that arrive after their deadline, or never.

import (
	"context"
	"database/sql"
	"sync"
	"time"
)

// lateDials lets a driver that needs longer than the deadline, as behind a silent first host,
// connect all the same. Only one call may go on, because each has a place in the pool.
type lateDials struct {
	arrivals chan *sql.Conn // to a dial that is waiting

	mu      sync.Mutex
	stop    context.CancelFunc // of the call that may go on, if there is one
	pending int                // with those that ignore their cancellation, as lib/pq's do
	latest  time.Time          // when the last of them began, unless one has connected since
}

type dialed struct {
	conn *sql.Conn
	err  error
}

// dial takes a connection from the pool, or one that an earlier dial has given up waiting for.
func (s *Session) dial(ctx context.Context) (*sql.Conn, error) {
	call, stop := context.WithCancel(context.Background())
	began, result := time.Now(), make(chan dialed, 1)
	go func() {
		defer stop()
		conn, err := s.db.Conn(call)
		result <- dialed{conn, err}
	}()
	select {
	case one := <-result:
		return one.conn, s.notConnected(ctx, one.err)
	case conn := <-s.late.arrivals:
		go s.awaitLate(result, stop, time.Time{}) // a session needs a second connection
		return conn, nil
	case <-ctx.Done():
		go s.awaitLate(result, stop, began)
		return nil, ctx.Err()
	}
}

// awaitLate passes the result of a call on. began is zero unless the call has missed its deadline.
func (s *Session) awaitLate(result <-chan dialed, stop context.CancelFunc, began time.Time) {
	l, pool := &s.late, s.db.Stats()
	// A call that hangs in the pool's last place would keep out one that could succeed.
	full := pool.MaxOpenConnections > 0 && pool.OpenConnections >= pool.MaxOpenConnections
	l.mu.Lock()
	goesOn := l.stop == nil && !full
	if l.pending++; goesOn {
		l.stop = stop
	}
	l.latest = began
	l.mu.Unlock()

	if goesOn {
		limit, cancel := context.WithTimeout(s.ctx, lateDeadline)
		defer cancel()
		go func() { <-limit.Done(); stop() }()
	} else {
		stop()
	}
	one := <-result

	l.mu.Lock()
	if l.pending--; goesOn {
		l.stop = nil
	}
	l.mu.Unlock()
	if one.err == nil {
		select {
		case l.arrivals <- one.conn:
		default:
			one.conn.Close() // the next dial finds it in the pool
		}
	}
}

// settle is called when the primary has been found. The call that goes on may be about to connect,
// so it gets that much more time.
func (l *lateDials) settle(grace time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.latest = (time.Time{}); l.stop != nil {
		time.AfterFunc(grace, l.stop)
	}
}

// holdBack tells whether so many calls hang that it is too early for another. Their number has no
// limit, or an address that has changed would never be found.
func (l *lateDials) holdBack() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.latest) < hangingConnectPause(l.pending)
}

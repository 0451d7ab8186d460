package fencedb // Connections that the pool would close between two calls.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"slices"
	"sync"
	"time"
)

// By default, a *sql.DB opens a connection for every caller, but keeps only two idle ones. Many
// callers would then log in for most of their calls. The pool's settings are the application's, so
// the session keeps such connections itself, for a moment.
const (
	defaultIdle = 2 // of database/sql
	spareIdle   = time.Second
	longestLoan = 30 * time.Second // The pool must get the chance to apply SetConnMaxLifetime.
)

// loan is a connection that the session has taken from the pool for its calls.
type loan struct {
	conn   *sql.Conn
	began  time.Time
	expiry *time.Timer // while it is a spare
}

// spares are the loans that no call uses. The latest is taken first, so that a surplus expires.
type spares struct {
	mu    sync.Mutex
	loans []*loan
}

// mayKeepSpares is false for a pool with a limit, where a spare could keep the application waiting.
func (s *Session) mayKeepSpares(pool sql.DBStats) bool {
	return !s.sqlite && pool.MaxOpenConnections == 0 && pool.MaxIdleClosed > 0 &&
		!s.idleAreHidden.Load()
}

// needsLoan tells whether the pool might close the next call's connection afterwards. The
// connections in use include the spares and the reserved one.
func (s *Session) needsLoan() bool {
	pool := s.db.Stats()
	return s.mayKeepSpares(pool) && pool.InUse > 1
}

// takeLoan returns a spare, or else a connection of the pool. The caller must call endLoan.
func (s *Session) takeLoan(ctx context.Context) (*loan, error) {
	for l := s.spares.pop(); l != nil; l = s.spares.pop() {
		// The pool does this before each use too, and the application may have a hook there.
		if l.conn.Raw(func(raw any) error {
			if resetter, ok := raw.(driver.SessionResetter); ok && resetter.ResetSession(ctx) != nil {
				return driver.ErrBadConn // which discards the connection
			}
			return nil
		}) == nil {
			return l, nil
		}
	}
	conn, err := s.dial(ctx)
	return &loan{conn: conn, began: time.Now()}, err
}

// endLoan keeps the connection as a spare, or returns it to the pool.
func (s *Session) endLoan(l *loan, succeeded bool) {
	pool := s.db.Stats()
	if !succeeded || !s.mayKeepSpares(pool) || pool.Idle < defaultIdle ||
		time.Since(l.began) > longestLoan || !s.spares.push(s.ctx, l) {
		l.conn.Close()
	}
}

// push returns false once the session's context has ended.
func (p *spares) push(session context.Context, used *loan) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if session.Err() != nil {
		return false
	}
	// The timer of an earlier push may have fired already, and must not find this one.
	l := &loan{conn: used.conn, began: used.began}
	l.expiry = time.AfterFunc(spareIdle, func() {
		if p.remove(l) {
			l.conn.Close()
		}
	})
	p.loans = append(p.loans, l)
	return true
}

func (p *spares) remove(l *loan) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	index := slices.Index(p.loans, l)
	if index >= 0 {
		p.loans = slices.Delete(p.loans, index, index+1)
	}
	return index >= 0
}

// pop returns nil if there is no spare.
func (p *spares) pop() (l *loan) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.loans) - 1; last >= 0 {
		l, p.loans = p.loans[last], p.loans[:last]
		l.expiry.Stop()
	}
	return l
}

// returnAll gives every spare back to the pool.
func (p *spares) returnAll() {
	for l := p.pop(); l != nil; l = p.pop() {
		l.conn.Close()
	}
}

// onLoan runs statements on one connection.
func onLoan[T any](ctx context.Context, s *Session,
	statements func(context.Context, runner) (T, error)) (result T, _ error) {
	l, err := s.takeLoan(ctx)
	if err == nil {
		result, err = statements(ctx, l.conn)
		s.endLoan(l, err == nil && ctx.Err() == nil)
	}
	return result, err
}

// lendUntil returns the pool or a loan, for a transaction that ends with life at the latest. The
// caller calls committed if the transaction has committed.
func (s *Session) lendUntil(life, attempt context.Context) (_ runner, committed func(), _ error) {
	if !s.needsLoan() {
		return s.db, func() {}, nil
	}
	l, err := s.takeLoan(attempt)
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(life, func() { s.endLoan(l, false) })
	return l.conn, func() {
		if stop() {
			s.endLoan(l, true)
		}
	}, nil
}

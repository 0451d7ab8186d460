package fencedb // Taking, discarding and retrying the pool's connections.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"net"
	"reflect"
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
		var conn *sql.Conn
		if conn, err = s.dial(ctx); err == nil {
			return conn, nil
		}
	}
	if err == ctx.Err() {
		err = errNoneFree
	}
	err = asConnectionLost(err)
	s.suspect(err)
	return nil, err
}

// discard takes a connection out of the pool for good. answers says that it leads to a PostgreSQL
// server that has just answered.
func (s *Session) discard(conn *sql.Conn, answers bool) {
	if answers { // another pool ignores ErrBadConn, but cannot reuse a connection in a transaction
		ctx, cancel := context.WithTimeout(context.Background(), s.deadline)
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

// putBack also finds out whether database/sql keeps idle connections itself.
func (s *Session) putBack(conn *sql.Conn) {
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

// repeated is bounded for a call on the pool that may be sent twice. Every idle connection may be
// unusable unnoticed, so it tries until a new one has had its chance.
func repeated[T any](ctx context.Context, s *Session, timeout time.Duration, lost <-chan struct{},
	call func(context.Context) (T, error)) (result T, err error) {
	end := time.Now().Add(2 * timeout)
	for left := s.idle() + 1; ; left-- {
		if err = s.reach(ctx, lost); err != nil {
			return result, err
		}
		result, err = bounded(ctx, s, timeout, lost, call)
		if isClosed(lost) || !s.suspect(err) || left == 0 || time.Now().After(end) {
			return result, err
		}
	}
}

// queued is repeated for a call that has yet to take its turn.
func queued[T any](ctx context.Context, s *Session, timeout time.Duration, lost <-chan struct{},
	call func(context.Context) (T, error)) (none T, _ error) {
	if err := s.takeTurn(ctx, lost); err != nil {
		return none, err
	}
	defer s.endTurn()
	return repeated(ctx, s, timeout, lost, call)
}

// onOneConnection is queued for statements that must see their connection break. On the pool,
// database/sql would hide that, and send them again. It is also for those whose deadline may be too
// short to connect, because a late connection is then not wasted.
func onOneConnection[T any](ctx context.Context, s *Session, timeout time.Duration,
	statements func(context.Context, runner) (T, error)) (none T, _ error) {
	return queued(ctx, s, timeout, nil, func(ctx context.Context) (T, error) {
		conn, err := s.dial(ctx)
		if err != nil {
			return none, err
		}
		defer conn.Close()
		return statements(ctx, conn)
	})
}

package fencedb

import (
	"context"
	"database/sql"
	"io"
	"strings"
	"time"
)

// runner is a *sql.DB or a *sql.Conn.
type runner interface {
	querier
	BeginTx(context.Context, *sql.TxOptions) (*sql.Tx, error)
}

// querier is a runner or a *sql.Tx.
type querier interface {
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
}

// timeout limits each statement of this package, except renewals.
func (s *Session) timeout() time.Duration {
	if s.lease < 15*time.Second {
		return 5 * time.Second
	}
	return 10 * time.Second
}

// dialect adapts a statement that is written for PostgreSQL.
func (s *Session) dialect(query string) string {
	if s.sqlite {
		return strings.Replace(query, "fence.", "", 1)
	}
	return query
}

// onPrimary is for a query that calls no volatile function of Fence, so pgpool-II would send it to
// a standby. A router must give a locking clause to the primary. This one does not reach into the
// WITH query, so it locks nothing, needs no privilege, and runs in a read-only transaction.
func (s server) onPrimary(query string) string {
	if s.sqlite {
		return query
	}
	return "WITH on_primary AS (" + query + ") SELECT * FROM on_primary FOR SHARE"
}

// rows runs a statement, and calls scan for each row. It reads to the end, because an autocommit
// statement can still fail after its last row.
func (s *Session) rows(ctx context.Context, on querier, scan func(*sql.Rows) error, query string,
	values ...any) error {
	rows, err := on.QueryContext(ctx, s.dialect(query), values...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := scan(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// value returns the one value that a statement selects.
func value[T any](ctx context.Context, s *Session, on querier, query string,
	values ...any) (result T, err error) {
	scan := func(rows *sql.Rows) error { return rows.Scan(&result) }
	err = s.rows(ctx, on, scan, query, values...)
	return result, err
}

// begin recognises a standby, which refuses lib/pq's BEGIN READ WRITE.
func begin(ctx context.Context, on runner, options *sql.TxOptions) (*sql.Tx, error) {
	tx, err := on.BeginTx(ctx, options)
	if stateIn(err) == "0A000" {
		err = errReadOnly
	}
	return tx, err
}

// beginFor begins a transaction that lasts until life ends, unless attempt ends before it has
// begun. A silent connection would otherwise keep its place in the pool for all of life.
func beginFor(life, attempt context.Context, db *sql.DB) (*sql.Tx, error) {
	life, abandon := context.WithCancel(life)
	begun := make(chan struct{})
	defer close(begun)
	go func() {
		select {
		case <-attempt.Done():
		case <-begun:
		}
		if !isClosed(begun) {
			abandon()
		}
	}()
	return begin(life, db, nil)
}

// committed runs statements apart from any other transaction, at READ COMMITTED, which a takeover
// needs.
func committed[T any](ctx context.Context, s *Session, on runner,
	statements func(querier) (T, error)) (result T, err error) {
	if s.readCommitted {
		return statements(on)
	}
	tx, err := begin(ctx, on, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return result, err
	}
	defer tx.Rollback()
	if result, err = statements(tx); err != nil {
		return result, err
	}
	return result, tx.Commit()
}

// commit is value in a transaction of its own.
func commit[T any](ctx context.Context, s *Session, on runner, query string,
	values ...any) (T, error) {
	return committed(ctx, s, on, func(on querier) (T, error) {
		return value[T](ctx, s, on, query, values...)
	})
}

// timed returns what call returns, or an error as soon as ctx ends, the timeout passes or lost is
// closed. It does not rely on the driver for that: lib/pq stays blocked on a silent connection.
func timed[T any](ctx context.Context, timeout time.Duration, lost <-chan struct{},
	call func(context.Context) (T, error)) (none T, _ error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = call(limited)
		done <- err
	}()
	select {
	case err := <-done:
		broken := isBroken(err) ||
			is(err, io.EOF, context.DeadlineExceeded) && !isRejected(err) // connect_timeout
		if err == nil || limited.Err() == nil && !broken {
			return result, FromDriver(err)
		} else if limited.Err() == nil {
			return none, failure(ErrConnectionLost, "no connection to the database: %v", err)
		}
	case <-limited.Done():
	case <-lost:
	}
	if ctx.Err() != nil {
		return none, ctx.Err()
	}
	return none, errSilent
}

// bounded is timed, except on SQLite, whose busy timeout is the limit.
func bounded[T any](ctx context.Context, s *Session, timeout time.Duration, lost <-chan struct{},
	call func(context.Context) (T, error)) (T, error) {
	if s.sqlite {
		result, err := call(ctx)
		return result, FromDriver(err)
	}
	return timed(ctx, timeout, lost, call)
}

// repeated is bounded for a call on the pool that may be sent twice. Every idle connection may be
// unusable unnoticed, so it tries until a new one has had its chance.
func repeated[T any](ctx context.Context, s *Session, lost <-chan struct{},
	call func(context.Context) (T, error)) (result T, err error) {
	end := time.Now().Add(2 * s.timeout())
	for left := s.idle() + 1; ; left-- {
		if err = s.reach(ctx, lost); err != nil {
			return result, err
		}
		if result, err = bounded(ctx, s, s.timeout(), lost, call); err == nil {
			s.outage.logged.Store(false)
		}
		if isClosed(lost) || !s.suspect(err) || left == 0 || time.Now().After(end) {
			return result, err
		}
	}
}

// onOneConnection is repeated for statements that must see their connection break. On the pool,
// database/sql would hide that, and send them again.
func onOneConnection[T any](ctx context.Context, s *Session,
	statements func(context.Context, *sql.Conn) (T, error)) (T, error) {
	return repeated(ctx, s, nil, func(ctx context.Context) (none T, _ error) {
		conn, err := s.db.Conn(ctx)
		if err != nil {
			return none, err
		}
		defer conn.Close()
		return statements(ctx, conn)
	})
}

// ask runs a statement that may be sent twice on the pool, and returns the value that it selects.
func ask[T any](ctx context.Context, s *Session, lost <-chan struct{}, query string,
	values ...any) (T, error) {
	return repeated(ctx, s, lost, func(ctx context.Context) (T, error) {
		s.letKeeperFirst()
		return commit[T](ctx, s, s.db, query, values...)
	})
}

func isClosed(channel <-chan struct{}) bool {
	select {
	case <-channel:
		return true
	default:
		return false
	}
}

// until returns a context that ends with ctx, or when done is closed.
func until(ctx context.Context, done <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		select {
		case <-done:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

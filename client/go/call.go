package fencedb

import (
	"context"
	"database/sql"
	"errors"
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

// rows runs a statement that is written for PostgreSQL, and calls scan for each row. It reads to
// the end, because an autocommit statement can still fail after its last row.
func (s *Session) rows(ctx context.Context, on querier, scan func(*sql.Rows) error, query string, values ...any) error {
	if s.sqlite {
		query = strings.Replace(query, "fence.", "", 1)
	}
	rows, err := on.QueryContext(ctx, query, values...)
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
func value[T any](ctx context.Context, s *Session, on querier, query string, values ...any) (result T, err error) {
	err = s.rows(ctx, on, func(rows *sql.Rows) error { return rows.Scan(&result) }, query, values...)
	return result, err
}

// commit is value in a transaction of its own at READ COMMITTED, which a takeover needs.
func commit[T any](ctx context.Context, s *Session, on runner, query string, values ...any) (result T, err error) {
	if s.readCommitted {
		return value[T](ctx, s, on, query, values...)
	}
	tx, err := on.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return result, err
	}
	defer tx.Rollback()
	if result, err = value[T](ctx, s, tx, query, values...); err != nil {
		return result, err
	}
	return result, tx.Commit()
}

// bounded returns what call returns, or an error as soon as ctx ends, the timeout passes or lost
// is closed. It does not rely on the driver for that: lib/pq stays blocked on a silent connection.
func bounded[T any](ctx context.Context, s *Session, timeout time.Duration, lost <-chan struct{},
	call func(context.Context) (T, error)) (none T, _ error) {
	if s.sqlite { // limited by busy_timeout
		result, err := call(ctx)
		return result, FromDriver(err)
	}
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
		if err == nil || limited.Err() == nil && !isBroken(err) && !errors.Is(err, io.EOF) {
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
	return none, failure(ErrConnectionLost, "the database did not answer in time")
}

// repeated is bounded for a call that may be sent twice. Every idle connection of the pool may
// have broken unnoticed, so it tries until a new one has had its chance.
func repeated[T any](ctx context.Context, s *Session, lost <-chan struct{},
	call func(context.Context) (T, error)) (T, error) {
	result, err := bounded(ctx, s, s.timeout(), lost, call)
	if err == nil {
		return result, nil
	}
	end := time.Now().Add(2 * s.timeout())
	for left := s.db.Stats().Idle; left >= 0 && errors.Is(err, ErrConnectionLost) && time.Now().Before(end); left-- {
		select {
		case <-lost:
			return result, err
		default:
			result, err = bounded(ctx, s, s.timeout(), lost, call)
		}
	}
	return result, err
}

// ask runs a statement that may be sent twice on the pool, and returns the value that it selects.
func ask[T any](ctx context.Context, s *Session, lost <-chan struct{}, query string, values ...any) (T, error) {
	return repeated(ctx, s, lost, func(ctx context.Context) (T, error) {
		s.letKeeperFirst()
		return commit[T](ctx, s, s.db, query, values...)
	})
}

// sleep returns false if ctx ended first.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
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

package fencedb // The deadline of a call, and other ends of a context.

import (
	"context"
	"errors"
	"io"
	"time"
)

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
			return none, asConnectionLost(err)
		}
	case <-limited.Done():
	case <-lost:
	}
	if ctx.Err() != nil {
		return none, ctx.Err()
	}
	return none, errSilent
}

func asConnectionLost(err error) error {
	if errors.Is(err, ErrConnectionLost) {
		return err
	}
	return join(errNoConnection, err, "")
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

// beginFor begins a transaction that lasts until life ends, unless attempt ends before it has
// begun. A silent connection would otherwise keep its place in the pool for all of life.
func (s *Session) beginFor(life, attempt context.Context) (standardTx, error) {
	if s.sqlite {
		return s.beginLent(life)
	}
	life, abandon := context.WithCancel(life)
	defer context.AfterFunc(attempt, abandon)()
	tx, err := s.begin(life, s.db, nil)
	return standardTx{s, tx, func() {}}, err
}

func isClosed(channel <-chan struct{}) bool {
	select {
	case <-channel:
		return true
	default:
		return false
	}
}

// await returns false if ctx ends before the event.
func await[T any](ctx context.Context, event <-chan T) bool {
	select {
	case <-event:
		return true
	case <-ctx.Done():
		return false
	}
}

// sleep returns false if ctx has ended.
func sleep(ctx context.Context, duration time.Duration) bool {
	return await(ctx, time.After(duration)) && ctx.Err() == nil
}

// until returns a context that ends with ctx, or when done is closed.
func until(ctx context.Context, done <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		await(ctx, done)
		cancel()
	}()
	return ctx, cancel
}

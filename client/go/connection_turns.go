package fencedb // How many calls of a session use the pool at once.

import (
	"context"
	"time"
)

// WithMaxConnections lets the session's calls use more than one connection at a time. The limit is
// at least 3, because it counts the connection that is reserved for renewals. By default, and with
// 0, calls such as Acquire, Release and Append take turns on one connection, in order of arrival.
// Set it if many goroutines share the session, and let the pool keep as many with SetMaxIdleConns.
//
// It does not count transactions, so limit those with SetMaxOpenConns. SQLite ignores it.
func WithMaxConnections(limit int) SessionOption {
	return func(s *Session) { s.maxConnections = limit }
}

var errQueued = failure(ErrConnectionLost, "the wait has ended behind other calls of this session;"+
	" if many callers share the session, raise WithMaxConnections")

// takeTurn waits until a call may use a connection of the pool. Unless it fails, the caller must
// call endTurn. No transaction has a turn, so a call inside one does not wait for itself.
func (s *Session) takeTurn(ctx context.Context, lost <-chan struct{}) error {
	for {
		if err := s.reach(ctx, lost); err != nil {
			return err
		} else if err = s.awaitTurn(ctx, lost); err != nil || !s.isUnreachable() {
			return err
		}
		// In an outage, the calls share one attempt to connect, instead of failing one by one.
		s.endTurn()
	}
}

// awaitTurn relies on a channel serving its senders in order of arrival.
func (s *Session) awaitTurn(ctx context.Context, lost <-chan struct{}) error {
	select {
	case s.turns <- struct{}{}:
		return nil
	default:
	}
	defer time.AfterFunc(queueNotice, s.logQueue).Stop()
	select {
	case s.turns <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-lost:
		return errQueued
	}
}

func (s *Session) endTurn() { <-s.turns }

func (s *Session) logQueue() {
	if !s.isUnreachable() && !s.toldOfQueue.Swap(true) {
		s.log(warning("calls-queued"), "fencedb: a call has waited %g s for a connection behind other"+
			" calls of this session; if many callers share the session, raise WithMaxConnections",
			queueNotice.Seconds())
	}
}

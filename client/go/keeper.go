package fencedb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"time"
)

// keep renews every key after each third of the lease, and tries the rest again in between.
func (s *Session) keep(conn *sql.Conn) {
	defer close(s.stopped)
	var rest []*Owner
	for round := time.Now().Add(s.lease / 3); ; {
		pause := time.Until(round)
		if len(rest) > 0 || conn == nil {
			pause = shorter(pause, shorter(s.lease/20, time.Second))
		}
		if !sleep(s.ctx, pause) {
			break
		}
		if !time.Now().Before(round) {
			round, rest = time.Now().Add(s.lease/3), s.all()
		}
		var err error
		if conn != nil {
			if rest, err = s.renew(conn, rest); err == nil || s.sqlite && isPassing(err) {
				continue
			} else if s.ctx.Err() == nil {
				s.logf("fencedb: %s could not renew its leases: %v", s.label, err)
			}
			go discard(conn) // it may lead to a former primary
		}
		if conn, _ = s.reserve(s.ctx, s.lease/5); conn != nil && errors.Is(err, ErrConnectionLost) {
			round = time.Now()
		}
	}
	if conn != nil {
		conn.Close()
	}
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func (s *Session) all() (owners []*Owner) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for owner := range s.owners {
		owners = append(owners, owner)
	}
	return owners
}

// discard closes the connection instead of returning it to the pool.
func discard(conn *sql.Conn) { _ = conn.Raw(func(any) error { return driver.ErrBadConn }) }

// reserve takes a connection that answers from the pool. Its idle ones may all be silent, so it
// does not wait for one attempt to fail before it makes the next.
func (s *Session) reserve(ctx context.Context, timeout time.Duration) (*sql.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found := make(chan *sql.Conn)
	attempts := time.NewTicker(timeout / 8)
	defer attempts.Stop()
	for {
		go func() {
			conn, err := s.db.Conn(ctx)
			if err != nil {
				return
			} else if conn.PingContext(ctx) != nil {
				discard(conn)
				return
			}
			select {
			case found <- conn:
			case <-ctx.Done():
				conn.Close()
			}
		}()
		select {
		case conn := <-found:
			return conn, nil
		case <-ctx.Done():
			return nil, failure(ErrConnectionLost, "the pool gave no connection within %v", timeout)
		case <-attempts.C:
		}
	}
}

// letKeeperFirst waits for a renewal in progress on SQLite. The file's lock has no queue, so a
// busy writer would otherwise lock its own renewals out.
func (s *Session) letKeeperFirst() {
	if s.sqlite {
		s.renewing.Lock()
		defer s.renewing.Unlock()
	}
}

// renew returns the owners that are to be tried again.
func (s *Session) renew(conn *sql.Conn, owners []*Owner) (rest []*Owner, err error) {
	var due []*Owner
	var list []map[string]any
	for _, o := range owners {
		if o.ctx.Err() == nil && (o.holdUntil.IsZero() || time.Now().Before(o.holdUntil)) {
			due = append(due, o)
			list = append(list, map[string]any{
				"namespace": o.name.namespace, "key": o.name.key, "epoch": o.epoch, "writer": o.writer()})
		}
	}
	s.renewing.Lock()
	defer s.renewing.Unlock()
	call := func(query string, values ...any) ([]byte, error) {
		// A fifth of the lease leaves time for a second attempt before the key is given up.
		return bounded(s.ctx, s, s.lease/5, nil, func(ctx context.Context) ([]byte, error) {
			return commit[[]byte](ctx, s, conn, query, append(values, s.lease.Milliseconds())...)
		})
	}

	codes, sent := map[int]string{}, time.Now()
	if s.campaigns && len(due) > 0 {
		var refused []struct {
			Index int
			Code  string
		}
		text, _ := json.Marshal(list)
		if text, err = call("SELECT fence.fence_renew_many($1, $2)", string(text)); err == nil {
			err = json.Unmarshal(text, &refused)
		}
		if err != nil {
			return due, err
		}
		for _, one := range refused {
			codes[one.Index] = one.Code
		}
	}
	for index, o := range due {
		var refusal error
		if code := codes[index]; !s.campaigns || code == "ZF012" { // under Citus, a key of another node
			_, refusal = call("SELECT fence.fence_renew($1, $2, $3, $4, $5)", o.with()...)
		} else if code != "" {
			refusal = &Error{Code: code, kind: kinds[code], message: code + " the renewal was refused"}
		}
		switch {
		case refusal == nil:
			o.renewed(sent)
		case errors.Is(refusal, ErrRefused):
			o.lose(refusal)
		case errors.Is(refusal, ErrConnectionLost):
			return append(rest, due[index:]...), refusal
		default:
			rest = append(rest, o)
		}
	}
	return rest, nil
}

package fencedb // Renewing a session's leases, in batches.

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"
)

// renewUntilClose renews every key once in each interval, and tries the rest again in between.
func (s *Session) renewUntilClose(conn *sql.Conn) {
	defer close(s.stopped)
	if conn == nil && await(s.ctx, s.connected) {
		conn, _ = s.reserve(s.ctx, s.deadline)
	}
	var rest []*Owner
	for round, failing := now(), false; ; {
		// No timer counts the machine's sleep, so the clock is read every second.
		pause := min(renewalInterval(s.lease)-round.elapsed(), time.Second)
		if len(rest) > 0 || conn == nil {
			pause = min(pause, renewalPause(s.lease))
		}
		select {
		case <-time.After(pause):
		case <-s.hurried:
			round = instant{} // long ago
		case <-s.ctx.Done():
		}
		if s.ctx.Err() != nil {
			break
		}
		if round.elapsed() >= renewalInterval(s.lease) {
			round, rest = now(), s.nearestToLossFirst()
		}
		rest = renewable(rest)
		due := len(rest) > 0
		var err error
		if conn != nil {
			if rest, err = s.renew(conn, rest); err == nil && len(rest) == 0 {
				err = s.runDiagnosis(conn, round)
			}
			// A first break is no outage if a new connection works.
			if err == nil || failing || !isBroken(err) {
				s.noteRenewal(due, err)
			}
			if err == nil {
				failing = false
				continue
			} else if s.sqlite && isTransient(err) {
				continue
			}
			s.suspect(err)
			go s.discard(conn, !s.sqlite && !isBroken(err)) // it may lead to a former primary
		}
		var none error
		if conn, none = s.reserve(s.ctx, renewalDeadline(s.lease)); none != nil {
			s.noteRenewal(due, none)
		} else if isBroken(err) && !failing {
			s.hurry() // only after the first failure in a row
		}
		failing = failing || err != nil
	}
	if conn != nil {
		conn.Close()
	}
}

// noteRenewal keeps the outage up to date. `due` says that a lease depended on the result.
func (s *Session) noteRenewal(due bool, err error) {
	switch party := &s.renewing; {
	case !due || s.ctx.Err() != nil:
		s.withdraw(party)
	case err != nil:
		s.failed(party, err)
	default:
		s.succeeded(party)
	}
}

// hurry has every key renewed at once.
func (s *Session) hurry() {
	select {
	case s.hurried <- struct{}{}:
	default:
	}
}

func (s *Session) nearestToLossFirst() []*Owner {
	s.mu.Lock()
	owners := slices.Collect(maps.Keys(s.owners))
	s.mu.Unlock()
	slices.SortFunc(owners, func(a, b *Owner) int {
		return a.renewal.Load().awake.Compare(b.renewal.Load().awake)
	})
	return owners
}

// renewable also ends the owners whose lease ran out while the machine slept.
func renewable(owners []*Owner) (due []*Owner) {
	for _, o := range owners {
		if o.Err() == nil && !o.heldTooLong() && !o.hasStalled() {
			due = append(due, o)
		}
	}
	return due
}

// letRenewalFirst waits for a renewal in progress on SQLite. The file's lock has no queue, so a
// busy writer would otherwise lock its own renewals out.
func (s *Session) letRenewalFirst() {
	if s.sqlite {
		s.renewing.Lock()
		defer s.renewing.Unlock()
	}
}

// renew returns the owners that are to be tried again, in the same order.
func (s *Session) renew(conn *sql.Conn, due []*Owner) (rest []*Owner, err error) {
	s.renewing.Lock()
	defer s.renewing.Unlock()
	for len(due) > 0 && err == nil {
		batch := due[:min(len(due), renewalBatch)]
		due = due[len(batch):]
		batch, err = s.renewBatch(conn, batch)
		rest = append(rest, batch...)
	}
	return append(rest, due...), err
}

func (s *Session) renewBatch(conn *sql.Conn, due []*Owner) (rest []*Owner, err error) {
	deadline := renewalDeadline(s.lease)
	call := func(query string, values ...any) ([]byte, error) {
		return bounded(s.ctx, s, deadline, nil, func(ctx context.Context) ([]byte, error) {
			return commit[[]byte](ctx, s, conn, query, append(values, s.lease.Milliseconds())...)
		})
	}

	var list []map[string]any
	for _, o := range due {
		list = append(list, map[string]any{"namespace": o.name.namespace, "key": o.name.key,
			"epoch": o.epoch, "writer": o.writer()})
	}
	var refused []struct {
		Index int
		Code  string
	}
	text, _ := json.Marshal(list)
	sent := now()
	if text, err = call("SELECT fence.fence_renew_many($1, $2)", hide(string(text))); err == nil {
		err = json.Unmarshal(text, &refused)
	}
	if err != nil {
		return due, err
	}
	codes := map[int]string{}
	for _, one := range refused {
		codes[one.Index] = one.Code
	}
	for index, o := range due {
		var refusal error
		if code := codes[index]; code == "ZF012" { // under Citus, another node's key
			_, refusal = call(renew, o.with()...)
		} else if code != "" {
			message := code + " the renewal was refused"
			if code == "ZF003" {
				message += ": the key was deposed, released or deleted"
			}
			refusal = &Error{Code: code, kind: kinds[code], message: message}
		}
		switch {
		case refusal == nil:
			o.renewed(sent)
		case errors.Is(refusal, ErrRefused):
			o.lose(refusal)
		case isBroken(refusal) || isReadOnly(refusal):
			return append(rest, due[index:]...), refusal
		default:
			rest = append(rest, o)
		}
	}
	return rest, nil
}

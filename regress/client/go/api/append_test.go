package api

import (
	"context"
	"database/sql"
	"os"
	"sync"
	"testing"
	"time"

	"fencedb"
)

func (s scene) payloads(owner *fencedb.Owner) (found []string) {
	s.is(owner.Read(ctx, 0, func(entry fencedb.Entry) error {
		found = append(found, string(entry.Payload))
		return nil
	}), nil)
	return found
}

func TestAnEntryCommitsWithItsRowOrNotAtAll(t *testing.T) {
	s := open(t)
	owner := s.acquire()
	_, err := owner.AppendWith(ctx, []byte("undone"), func(tx *sql.Tx) error {
		s.is(s.insert(tx), nil)
		return os.ErrClosed
	})
	s.is(err, os.ErrClosed)
	idx, err := owner.AppendWith(ctx, []byte("first"), func(tx *sql.Tx) error {
		// This append would take the same idx, so it must wait until its context ends.
		short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		_, err := owner.Append(short, []byte("inside"))
		s.is(err, context.DeadlineExceeded)
		return s.insert(tx)
	})
	s.equal([]any{idx, err}, []any{1, nil})
	idx, err = owner.Append(ctx, []byte("second"))
	s.equal([]any{idx, err}, []any{2, nil})
	s.equal([]any{s.payloads(owner), s.rows()}, []any{[]string{"first", "second"}, 1})

	s.supersede(owner)
	_, err = owner.AppendWith(ctx, nil, s.insert)
	s.is(err, fencedb.ErrRefused)
	s.equal(s.rows(), 1)
}

// With equal payloads, two calls that took the same idx would pass as a resend.
func TestAppendsWithAndWithoutRowsTakeTurns(t *testing.T) {
	s := open(t)
	owner, failures := s.acquire(), make(chan error, 8)
	var calls sync.WaitGroup
	for range cap(failures) / 2 {
		calls.Go(func() { _, err := owner.AppendWith(ctx, nil, s.insert); failures <- err })
		calls.Go(func() { _, err := owner.Append(ctx, nil); failures <- err })
	}
	calls.Wait()
	for range cap(failures) {
		s.is(<-failures, nil)
	}
	s.equal([]int{len(s.payloads(owner)), s.rows()}, []int{8, 4})
}

func TestAnEntryWhoseCommitIsNotConfirmedEndsTheOwner(t *testing.T) {
	if sqlite {
		t.Skip("SQLite always answers a commit")
	}
	s := open(t)
	owner := s.acquire()
	_, err := owner.AppendWith(ctx, nil, func(tx *sql.Tx) error {
		// The commit runs the query of such a cursor.
		_, err := tx.Exec("DECLARE ends CURSOR WITH HOLD FOR" +
			" SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)")
		return err
	})
	s.is(err, fencedb.ErrUnknownOutcome)
	s.is(owner.Err(), fencedb.ErrUnknownOutcome)
}

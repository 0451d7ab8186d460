package fencedb // Naming the sessions that block an owner's transaction.

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"time"
)

// database/sql hides the server's warning about a session that it cannot evict. So an owner whose
// transaction is open for long reads fence_holders.

const (
	longTransaction = 2 * time.Second
	mostTold        = 4096

	// Each row says whether the session may be paused. The times of another role are hidden. The
	// installer is that of the SQL edition; the extension needs no GRANT.
	superseded = `SELECT DISTINCT pid,
		since IS NULL OR coalesce(idle_since < now() - $3::text::interval, false),
		coalesce((SELECT nspowner::regrole::text FROM pg_namespace WHERE nspname = 'fence_internal'
			AND NOT EXISTS (SELECT FROM pg_extension WHERE extname = 'fence')), '')
		FROM fence.fence_holders WHERE namespace = $1 AND key = $2 AND state = 'superseded'`

	// What the owner's open transaction waits for. After SET ROLE, only its locks may be visible.
	waitsFor = `SELECT 'process ' || pid || CASE WHEN cardinality(blockers) > 0
		THEN ' waits for a lock of process ' || array_to_string(blockers, ' or ')
		WHEN idle_since IS NOT NULL THEN ' waits for the application' ELSE ' waits for no lock' END
		FROM fence.fence_holders, pg_blocking_pids(pid) AS blockers
		WHERE namespace = $1 AND key = $2 AND state = 'current'
		ORDER BY cardinality(blockers) DESC, since LIMIT 1`
)

var told struct {
	sync.Mutex
	messages map[string]bool
}

// isNew is true once for each message in this process, unless there are very many.
func isNew(message string) bool {
	told.Lock()
	defer told.Unlock()
	if told.messages[message] {
		return false
	} else if told.messages == nil || len(told.messages) >= mostTold {
		told.messages = map[string]bool{}
	}
	told.messages[message] = true
	return true
}

// watch calls nameBlockers if tx stays open for long, or is nil and so may. Once is enough for an
// owner, because no former owner can assert the key any more.
func (o *Owner) watch(tx *sql.Tx) (stop func() bool) {
	if o.name.session.sqlite || o.watched.Load() {
		return func() bool { return false }
	}
	return time.AfterFunc(longTransaction, func() {
		if (tx == nil || !hasEnded(tx)) && !o.watched.Swap(true) {
			o.nameBlockers()
		}
	}).Stop
}

// nameBlockers logs the transactions of former owners that a renewal would have evicted by now if
// it could. It goes on while one is busy, since that may still pause.
func (o *Owner) nameBlockers() {
	s := o.name.session
	evictedAfter := renewalInterval(s.lease) + longTransaction
	for pause := evictedAfter - o.began.elapsed(); sleep(o.calls, pause); pause = evictedAfter {
		type holder struct {
			pid       int
			paused    bool
			installer string
		}
		fields := func(one *holder) []any { return []any{&one.pid, &one.paused, &one.installer} }
		holders, err := diagnose(o.calls, s, fields, superseded, o.name.namespace, o.name.key,
			fmt.Sprint(evictedAfter.Milliseconds(), " ms"))
		again := isBroken(err) || stateIn(err) == "57014"
		for _, one := range holders {
			// After a loss, the view shows this owner's own transactions.
			if again = again || !one.paused; one.paused && o.Err() == nil {
				o.logBlocker(one.pid, one.installer)
			}
		}
		if !again {
			return
		}
	}
}

// logBlocker has the words of the server's warning.
func (o *Owner) logBlocker(pid int, installer string) {
	message := fmt.Sprintf("fence cannot evict process %d, whose open transaction may block the"+
		" owner of key %s", pid, quoted(o.name.namespace+"/"+o.name.key))
	remedy := fmt.Sprintf("if it is paused, run SELECT pg_terminate_backend(%d) as its role", pid)
	if installer != "" {
		remedy += "; to let Fence do that, have all owners log in as one role, or" +
			" GRANT pg_signal_backend, pg_monitor TO " + installer +
			"; docs/operations/eviction.md lists other causes, such as a COPY that may be alive"
	}
	if isNew(message) {
		o.name.session.log(o.about(warning("cannot-evict")), "fencedb: %s; %s", message, remedy)
	}
}

// use names an owner that has a turn, and what its transaction waits for if the server tells.
func (o *Owner) use(ctx context.Context) string {
	text := "one is used for " + o.String()
	if s := o.name.session; !s.sqlite {
		found, _ := diagnose(ctx, s, oneColumn[string], waitsFor, o.name.namespace, o.name.key)
		for _, wait := range found {
			text += ", where " + wait
		}
	}
	return text
}

// diagnosis is a short use of a connection. Its error is the connection's or the statement's.
type diagnosis func(on runner, timeout time.Duration) error

// diagnose runs a query about blocked transactions, one at a time. They may have exhausted the
// pool, and then it runs between two renewals, on their connection. ctx limits only the wait.
func diagnose[T any](ctx context.Context, s *Session, fields func(*T) []any, query string,
	values ...any) (found []T, err error) {
	s.diagnosing.Lock()
	defer s.diagnosing.Unlock()
	done := make(chan error, 1)
	run := func(on runner, timeout time.Duration) (err error) {
		found, err = timed(s.ctx, timeout, nil, func(ctx context.Context) ([]T, error) {
			tx, err := s.begin(ctx, on, nil)
			if err != nil {
				return nil, err
			}
			defer tx.Rollback()
			// The server gives up first, because a driver that does so closes the connection.
			limit := fmt.Sprint("SET LOCAL statement_timeout = ", timeout.Milliseconds()/2)
			if _, err = tx.ExecContext(ctx, limit); err != nil {
				return nil, err
			}
			return rows(ctx, s, tx, fields, s.onPrimary(query), values...)
		})
		done <- err
		return err
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	free, failed := s.borrow(waiting)
	select {
	case conn := <-free:
		_ = run(conn, s.deadline)
		go conn.Close() // lib/pq may stay blocked
	case s.diagnoses <- run:
		stop()
	case err = <-failed:
		return nil, FromDriver(err)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err = <-done; err != nil {
		return nil, err
	}
	return found, nil
}

// runDiagnosis lends the reserved connection to diagnose, if that must end before the next renewals
// are due. It returns an error if the connection is unusable afterwards.
func (s *Session) runDiagnosis(conn *sql.Conn, round instant) error {
	if left := renewalInterval(s.lease) - round.elapsed(); left >= s.lease/4 {
		select {
		case run := <-s.diagnoses:
			if err := run(conn, left); isBroken(err) {
				return err
			}
		default:
		}
	}
	return nil
}

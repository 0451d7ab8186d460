package fencedb // Finding out that work has ended the owner's transaction itself.

import (
	"context"
	"strings"
)

const (
	// After a crash or a failover, another transaction may get the same ID. The time of the
	// statistics' reset is then a different one.
	serverRun = "concat(extract(epoch FROM pg_catalog.pg_stat_get_bgwriter_stat_reset_time()))"
	withMark  = "::text || '/' || pg_catalog.pg_current_xact_id()::text || '/' || " + serverRun
	currentID = "SELECT pg_catalog.pg_current_xact_id_if_assigned()::text"
	wasStored = "SELECT count(*) > 0 WHERE CASE WHEN " + serverRun + " = $2::text" +
		" THEN pg_catalog.pg_xact_status($1::text::xid8) = 'committed' END"
)

var errNotOpen = failure(nil, "the transaction has already ended or failed; work must leave its"+
	" transaction open, with no error ignored and no rows unread; if it has sent COMMIT, the writes"+
	" before that are stored")

// marked is a transaction that can be told from one that work has begun in its place. On
// PostgreSQL the mark comes with the assertion's answer, and on SQLite it is a savepoint.
type marked[T transaction] struct {
	transaction
	inner   T
	session *Session
	id, run string

	endedEarly bool // on SQLite, which can tell that only before the rollback
}

// text marks the transaction with its first statement, which must select one call.
func (m *marked[T]) text(ctx context.Context, query string, values ...any) (string, error) {
	if m.id != "" {
		return m.inner.text(ctx, query, values...)
	} else if m.session.sqlite {
		m.id = "fence_transaction"
		answer, err := m.inner.text(ctx, query, values...)
		if err == nil {
			err = lend(ctx, m.inner, m.id)
		}
		return answer, err
	}
	all, err := m.inner.text(ctx, query+withMark, values...)
	answer, mark, _ := strings.Cut(all, "/")
	m.id, m.run, _ = strings.Cut(mark, "/")
	return answer, err
}

// checkOpen fails after an ignored error, an eviction, a COMMIT or a ROLLBACK, so that no driver
// can take the COMMIT that follows for a success.
func (m *marked[T]) checkOpen(ctx context.Context) error {
	if m.session.sqlite { // the commit reports any other error
		_, err := m.inner.text(ctx, "RELEASE "+m.id)
		if err != nil && strings.Contains(err.Error(), "no such savepoint") {
			return errNotOpen
		}
		return ctx.Err()
	}
	id, err := m.inner.text(ctx, m.session.onPrimary(currentID))
	if err == nil && id != m.id {
		return errNotOpen
	} else if err != nil && !isTransient(err) && ctx.Err() == nil {
		return join(errNotOpen, err, "") // the driver's own words do not name the mistake
	}
	return err
}

// unlessStored makes err final if work had sent a COMMIT before it, because a repetition would
// store the same writes again. It does not wait for a database that is down.
func (m *marked[T]) unlessStored(ctx context.Context, err error, writer string) error {
	s, stored := m.session, m.endedEarly
	if !s.sqlite && (needsNoPause(err) || isDiskFull(err)) && !s.isUnreachable() {
		stored, _ = ask[bool](ctx, s, nil, s.onPrimary(wasStored), m.id, m.run)
	}
	if stored {
		return inWords(errNotOpen, " (then: %s)", strings.TrimPrefix(without(writer, err), "fencedb: "))
	}
	return err
}

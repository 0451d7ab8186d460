package fencedb // Statements, and how one is sent.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"
)

const (
	assert  = "SELECT fence.fence_assert($1, $2, $3, $4)"
	check   = "SELECT fence.fence_check($1, $2, $3, $4)"
	claim   = "SELECT fence.oplog_metadata_upsert($1, $2, $3, $4)"
	renew   = "SELECT fence.fence_renew($1, $2, $3, $4, $5)"
	release = "SELECT fence.fence_release($1, $2, $3, $4)"
	finish  = "SELECT fence.fence_finish($1, $2, $3, $4, $5, $6)"
	resign  = "SELECT fence.fence_resign($1, $2, $3)"

	isDistributed = "SELECT count(*) > 0 FROM pg_class" +
		" WHERE relname = 'distributed' AND relnamespace = to_regnamespace('fence_internal')"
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

// hidden is a parameter with a writer in it, which pgx's tracers cannot print.
type hidden struct{ text func() string }

func hide(text string) hidden { return hidden{func() string { return text }} }

func (h hidden) Value() (driver.Value, error) { return h.text(), nil }

// revealed is for the parameters that the application gets.
func revealed(values []any) []any {
	for i, value := range values {
		if secret, ok := value.(hidden); ok {
			values[i] = secret.text()
		}
	}
	return values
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

// rows runs a statement, and scans each row into the fields of a T. It reads to the end, because an
// autocommit statement can still fail after its last row.
func rows[T any](ctx context.Context, s *Session, on querier, fields func(*T) []any, query string,
	values ...any) (all []T, _ error) {
	found, err := on.QueryContext(ctx, s.dialect(query), values...)
	if _, outsideTransaction := on.(runner); outsideTransaction {
		err = lostIfStuck(err)
	}
	if err != nil && on == querier(s.db) {
		return nil, s.notConnected(ctx, err)
	} else if err != nil {
		return nil, err
	}
	defer found.Close()
	for found.Next() {
		var one T
		if err := found.Scan(fields(&one)...); err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, found.Err()
}

func oneColumn[T any](value *T) []any { return []any{value} }

// value returns the one value that a statement selects.
func value[T any](ctx context.Context, s *Session, on querier, query string,
	values ...any) (result T, err error) {
	all, err := rows(ctx, s, on, oneColumn[T], query, values...)
	if len(all) > 0 {
		result = all[0]
	}
	return result, err
}

// begin recognises a standby, which refuses lib/pq's BEGIN READ WRITE.
func (s *Session) begin(ctx context.Context, on runner, options *sql.TxOptions) (*sql.Tx, error) {
	tx, err := on.BeginTx(ctx, options)
	if stateIn(err) == "0A000" && !isLogin(err) {
		err = errReadOnly
	} else if on == runner(s.db) {
		err = s.notConnected(ctx, err)
	}
	return tx, err
}

// commit is value apart from any other transaction, at READ COMMITTED, which a takeover needs.
func commit[T any](ctx context.Context, s *Session, on runner, query string,
	values ...any) (result T, err error) {
	if s.readCommitted {
		return value[T](ctx, s, on, query, values...)
	}
	tx, err := s.begin(ctx, on, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return result, err
	}
	defer tx.Rollback()
	if result, err = value[T](ctx, s, tx, query, values...); err != nil {
		return result, err
	}
	return result, tx.Commit()
}

// ask runs a statement that may be sent twice on the pool, and returns the value that it selects.
func ask[T any](ctx context.Context, s *Session, lost <-chan struct{}, query string,
	values ...any) (none T, _ error) {
	if err := s.takeTurn(ctx, lost); err != nil {
		return none, err
	}
	defer s.endTurn()
	return askInTurn[T](ctx, s, lost, query, values...)
}

// askInTurn is ask for a caller that has its turn, so that it knows when the statement is sent.
func askInTurn[T any](ctx context.Context, s *Session, lost <-chan struct{}, query string,
	values ...any) (T, error) {
	return repeated(ctx, s, s.deadline, lost, func(ctx context.Context) (T, error) {
		s.letRenewalFirst()
		return commit[T](ctx, s, s.db, query, values...)
	})
}

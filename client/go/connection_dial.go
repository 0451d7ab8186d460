package fencedb

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

// server is what a connection leads to.
type server struct {
	sqlite        bool
	readCommitted bool // transactions are at READ COMMITTED by default
}

// askServer uses PostgreSQL's form, because only PostgreSQL would log the other one's failure.
func askServer(ctx context.Context, conn *sql.Conn) (found server, err error) {
	var readOnly, isolation string
	err = conn.QueryRowContext(ctx, found.onPrimary("SELECT current_setting('transaction_read_only'),"+
		" current_setting('default_transaction_isolation')")).Scan(&readOnly, &isolation)
	if err != nil && strings.Contains(err.Error(), `near "SHARE": syntax error`) {
		return server{sqlite: true, readCommitted: true}, nil
	} else if readOnly == "on" {
		err = errReadOnly
	}
	return server{readCommitted: isolation == "read committed"}, err
}

// lookUp runs a query whether or not there is an outage.
func lookUp[T any](s *Session, query string) (T, error) {
	return timed(context.Background(), s.timeout(), nil, func(ctx context.Context) (T, error) {
		var result T
		err := s.db.QueryRowContext(ctx, s.onPrimary(query)).Scan(&result)
		return result, err
	})
}

// inspect completes the first connection. No call reads s.server before it has succeeded.
func (s *Session) inspect(found server) error {
	if s.server = found; s.sqlite {
		file, err := lookUp[string](s, "SELECT file FROM pragma_database_list WHERE seq = 0")
		if err != nil {
			return err
		} else if file == "" {
			return failure(ErrSetup, "a session needs two connections to one database; open a file")
		}
	}
	err := s.findCalls()
	if err == nil {
		close(s.connected)
	}
	return err
}

// findCalls finds out which release of Fence the database has. Each added one of these functions.
func (s *Session) findCalls() error {
	catalog := "(SELECT proname FROM pg_proc WHERE pronamespace = to_regnamespace('fence')) f(name)"
	advice := "check the database's name; to add Fence, run CREATE EXTENSION fence," +
		" or on a managed server the SQL of fencedb.SQLEdition()"
	if s.sqlite {
		catalog, advice = "pragma_function_list", "load its extension on every connection"
	}
	count, err := lookUp[int](s, fmt.Sprintf("SELECT count(DISTINCT name) FROM %s"+
		" WHERE name IN ('fence_acquire', 'fence_campaign', 'fence_once')", catalog))
	if err == nil && count == 0 {
		return failure(ErrSetup, "this database does not have Fence 0.2 or later; %s", advice)
	}
	campaigns := count >= 2
	if campaigns && s.sqlite { // the file may be older than the library
		campaigns, err = lookUp[bool](s,
			"SELECT coalesce(json_extract(fence_capabilities(), '$.format') + 0 >= 6, 1)")
	}
	if err == nil {
		s.campaigns.Store(campaigns)
		s.jobs.Store(count == 3)
	}
	return err
}

// Package pgx opens a database with Debian's pgx 4.
package pgx

import (
	"database/sql"

	"github.com/jackc/pgx/v4/pgxpool"
	_ "github.com/jackc/pgx/v4/stdlib"
)

// NewPool has another name in pgx 5.
var NewPool = pgxpool.Connect

// Open takes a URL with a query.
func Open(url string) (*sql.DB, error) {
	return sql.Open("pgx", url+"&statement_cache_mode=describe")
}

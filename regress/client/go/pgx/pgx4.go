//go:build pgx4

package pgx

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v4/pgxpool"
	_ "github.com/jackc/pgx/v4/stdlib"
)

// NewPool has another name in pgx 5.
var NewPool = pgxpool.Connect

// Open completes a URL with a query. pgx 4 cannot open a database on a pgxpool.
func Open(url string, _ func(context.Context) error) (string, *sql.DB, error) {
	return url + "&statement_cache_mode=describe", nil, nil
}

//go:build !pgx4

// Package pgx opens a database with pgx 5, or under the build tag pgx4 with pgx 4.
package pgx

import (
	"cmp"
	"context"
	"database/sql"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
)

// NewPool has another name in pgx 4.
var NewPool = pgxpool.New

// Open completes a URL with a query. If GO_DRIVER is pgxpool, it also opens a database whose
// connections belong to such a pool.
func Open(url string, before func(context.Context) error) (string, *sql.DB, error) {
	url += "&default_query_exec_mode=cache_describe"
	if os.Getenv("GO_DRIVER") != "pgxpool" {
		return url, nil, nil
	}
	config, err := pgxpool.ParseConfig(
		url + "&pool_max_conns=" + cmp.Or(os.Getenv("MOST_CONNECTIONS"), "20"))
	if err != nil {
		return url, nil, err
	}
	if before != nil {
		config.BeforeConnect = func(ctx context.Context, _ *pgx.ConnConfig) error { return before(ctx) }
	}
	pool, err := pgxpool.NewWithConfig(context.Background(), config)
	if err != nil {
		return url, nil, err
	}
	return url, stdlib.OpenDBFromPool(pool), nil
}
